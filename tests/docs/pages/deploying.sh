# shellcheck shell=bash disable=SC2034,SC2154
# before: --test-config
start_deployed 6
systemctl stop slotwire
# before: export REDISCLI_AUTH
unset REDISCLI_AUTH
# before: /readyz
await_cluster 1 2 3 4 5 6
await_link 4 5 6
# before: GET user:2
lab node 2 kill
await 1 alice -c GET user:2
# before: CLUSTER FAILOVER
lab node 2 start
await_link 2
for viewer in 1 3 4 5 6; do await_listed "$viewer" 2 slave; done
# before: grep role
await 2 role:master INFO replication
# before: cluster check
for viewer in 1 2 3 4 5 6; do
  [ "$viewer" = 2 ] || await_listed "$viewer" 2 master
  for replica in 4 5 6; do [ "$viewer" = "$replica" ] || await_listed "$viewer" "$replica" slave; done
done
await_link 4 5 6
await_cluster 1 2 3 4 5 6
lab wait "survives the loss of any one" slotwire cluster check 10.77.0.1
