# shellcheck shell=bash disable=SC2034,SC2154
# before: for i in
SLOTWIRE_EXTRA="cluster-node-timeout 3000" start 6 cluster
redis-cli --cluster create 10.77.0.{1..6}:6379 --cluster-replicas 1 --cluster-yes
await_cluster 1 2 3 4 5 6
# before: grep sync_replication_state
for i in 1 2 3; do await $i sync_replication_replicas:1 INFO replication; done
await 1 sync_replication_state:serving INFO replication
# at the end
# A write without WAIT survives a failover, and the new primary rejects writes until it has a replica again.
node 2 SET user:2 alice
lab node 2 kill
await 1 alice -c GET user:2
await 1 NOSYNCREPLICAS -c SET user:2 bob
lab node 2 start
await 1 OK -c SET user:2 bob
