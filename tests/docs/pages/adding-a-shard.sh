# shellcheck shell=bash disable=SC2034,SC2154
# before: reconcile 10.77.0.1 10.77.0.2 10.77.0.3
start_deployed 4
create_shard
add_replica 2 1
node 1 SET user:1 alice
node 1 SET user:3 bob
# before: --prune
slotwire cluster rebalance 10.77.0.1:6379 --dry-run | grep "Nothing to move."
test "$(node 1 -c GET user:1)" = alice
# at the end
test "$(node 1 -c GET user:1) $(node 1 -c GET user:3)" = "alice bob"
await 1 cluster_known_nodes:2 CLUSTER INFO
