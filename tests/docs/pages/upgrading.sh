# shellcheck shell=bash disable=SC2034,SC2154
# before: apt install
start_deployed 2
create_shard
add_replica 2 1
node 1 SET greeting hello
on 2
# before: grep master_link_status
await_link 2
await_listed 1 2 slave
# before: grep role
await 2 role:master INFO replication
await_link 1
# at the end
on 1
systemctl restart slotwire
await_link 1
test "$(node 2 GET greeting)" = hello
