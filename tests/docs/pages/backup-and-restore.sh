# shellcheck shell=bash disable=SC2034,SC2154
# before: --rdb
start_deployed 1 'cluster-enabled no'
node 1 SET greeting hello
# before: dump.rdb.restore
redis-check-rdb saved.rdb
node 1 SET greeting mistake
# before: auto-aof-rewrite-percentage 0
test "$(node 1 GET greeting)" = mistake
# before: cp -r
await 1 aof_rewrite_in_progress:0 INFO persistence
# before: systemctl stop
redis-check-aof appendonlydir/appendonly.aof.manifest
node 1 FLUSHALL
# before: cluster backup
test "$(node 1 GET greeting)" = mistake
lab down
start_deployed 4
redis-cli --cluster create 10.77.0.{1..3}:6379 --cluster-yes
await_cluster 1 2 3
add_replica 4 1
for key in a b c; do node 1 -c SET $key original; done
await_agreement 1
# before: cluster restore
for key in a b c; do node 1 -c SET $key mistake; done
# at the end
for key in a b c; do test "$(node 1 -c GET $key)" = original; done
