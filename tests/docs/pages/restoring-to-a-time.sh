# shellcheck shell=bash disable=SC2034,SC2154
# before: auto-aof-rewrite-percentage 0
start_deployed 3 'aof-timestamp-enabled yes'
redis-cli --cluster create 10.77.0.{1..3}:6379 --cluster-yes
await_cluster 1 2 3
for key in a b c; do node 1 -c SET $key old; done
node 1 BGREWRITEAOF
await 1 aof_rewrites:1 INFO persistence
for key in a b c; do node 1 -c APPEND $key +new; done
before_flush=$(date +%s)
sleep 1.1
for i in 1 2 3; do node $i FLUSHALL; done
node 1 -c SET later 1
# before: for shard in
until=$before_flush
for i in 2 3; do
  mkdir shard-$i
  cp -r "$(lab node $i dir)/appendonlydir" shard-$i/
done
if redis-check-aof --truncate-to-timestamp $((until - 3600)) shard-1/appendonlydir/appendonly.aof.manifest; then exit 1; fi
# at the end
for key in a b c; do test "$(node 1 -c GET $key)" = old+new; done
test "$(node 1 -c EXISTS later)" = 0
