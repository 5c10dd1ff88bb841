# shellcheck shell=bash disable=SC2034,SC2154
# before: reconcile 10.77.0.1 10.77.0.3
start_deployed 4
create_shard
add_replica 2 1
node 1 SET greeting hello
node 1 CONFIG SET cluster-node-timeout 5000
lab node 2 kill
# at the end
test "$(node 4 -c GET greeting)" = hello
await 4 cluster_known_nodes:2 CLUSTER INFO
