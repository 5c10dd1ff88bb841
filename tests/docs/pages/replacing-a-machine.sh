# shellcheck shell=bash disable=SC2034,SC2154
# before: failed=
start_deployed 3
create_shard
add_replica 2 1
node 1 SET greeting hello
lab node 2 kill
# before: grep master_link_status
await_link 3
# before: CLUSTER FAILOVER
await_listed 1 3 slave
# before: del-node
await 3 role:master INFO replication
await_link 1
await_listed 3 1 slave
# at the end
await 3 hello GET greeting
