# shellcheck shell=bash disable=SC2034,SC2154
# before: add-node 10.77.0.2
start_deployed 3
create_shard
node 1 SET user:1 alice
node 1 SET user:3 bob
# before: add-node 10.77.0.3
await_cluster 2
await_listed 1 2 master
# before: --dry-run
await_link 3
await_listed 1 3 slave
# before: --drain
slotwire cluster rebalance 10.77.0.1:6379 --dry-run | grep "Nothing to move."
test "$(node 1 -c GET user:1)" = alice
