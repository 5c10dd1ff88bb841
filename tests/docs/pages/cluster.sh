# shellcheck shell=bash disable=SC2034,SC2154
# before: --cluster reshard
start 1 cluster
create_shard
lab exec redis-server --port 7001 --cluster-enabled yes --cluster-allow-replica-migration no --protected-mode no \
  --save "" --daemonize yes
await 254 PONG -p 7001 PING
redis-cli --cluster add-node 10.77.0.254:7001 10.77.0.1:6379
await 1 "7001@17001 master" CLUSTER NODES
await 254 cluster_state:ok -p 7001 CLUSTER INFO
await_agreement 1
# at the end
lab wait "0 keys | 20 slots" redis-cli --cluster info 10.77.0.1:6379
