# shellcheck shell=bash disable=SC2034,SC2154
# before: cat redis.conf
printf 'maxmemory 1gb\nappendonly yes\nio-threads 4\n' > redis.conf
redis() { node 254 -p 7000 "$@"; }
await_redis() { await 254 "$1" -p 7000 "${@:2}"; }
start_redis() {
  lab exec redis-server --port 7000 --protected-mode no --repl-diskless-sync-delay 0 --daemonize yes "$@"
  await_redis PONG PING
}
# before: cluster follow
start 1 cluster
node 1 CLUSTER ADDSLOTSRANGE 0 16383
await_cluster 1
start_redis --save '' --pidfile "$PWD/redis.pid"
redis SET greeting hello
# before: REPLICAOF
test "$(node 1 APPEND greeting '!')" = 6
redis SHUTDOWN NOW
while [ -e redis.pid ]; do sleep 0.1; done
lab down
SLOTWIRE_EXTRA="repl-diskless-sync-delay 0" start 1
start_redis --appendonly yes --pidfile "$PWD/redis.pid"
redis SET greeting hello
redis HSET user:1 name Ada
# before: FAILOVER TO 10.77.0.1
await_redis state=online INFO replication
await_link 1
test "$(node 1 DBSIZE)" = 2
# before: FAILOVER TO 10.77.0.254
await_redis master_link_status:up INFO replication
node 1 SET written-on slotwire
await 1 state=online INFO replication
# before: --rdb
await_link 1
test "$(redis GET written-on)" = slotwire
node 1 REPLICAOF NO ONE
node 1 FLUSHALL
# before: systemctl stop
test "$(node 1 HGET user:1 name)" = Ada
redis SET last-write in-the-aof
redis SHUTDOWN
while [ -e redis.pid ]; do sleep 0.1; done
echo 'appendonly yes' >> "$machine/slotwire.conf"
# before: redis_id=
test "$(node 1 GET last-write)" = in-the-aof
lab down
start 1 cluster
mkdir cluster
start_redis --dir "$PWD/cluster" --cluster-enabled yes --cluster-node-timeout 5000
redis CLUSTER ADDSLOTSRANGE 0 16383
await_redis cluster_state:ok CLUSTER INFO
redis SET greeting hello
# before: CLUSTER FAILOVER
await_link 1
await_redis "10.77.0.1:6379@16379 slave" CLUSTER NODES
# before: del-node
await_redis master_link_status:up INFO replication
# at the end
await 1 hello GET greeting
