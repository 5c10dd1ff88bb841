# shellcheck shell=bash disable=SC2034,SC2154
# before: MIGRATESLOTS
start 2 cluster
create_shard
redis-cli --cluster add-node 10.77.0.2:6379 10.77.0.1:6379
await_cluster 2
await_listed 1 2 master
await_agreement 1
# before: GETSLOTMIGRATIONS
await 1 success CLUSTER GETSLOTMIGRATIONS
