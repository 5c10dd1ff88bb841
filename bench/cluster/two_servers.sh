#!/usr/bin/env bash
# Time to recover and writes lost in a site with two servers: slotwire with an arbiter, and Redis with three Sentinels
# Each fault strikes both systems at the same moment. A run takes about a minute for each of COUNT rounds.
. "$root/bench/lib/common.sh"

count=${COUNT:-3} timeout_ms=${TIMEOUT_MS:-1000}
need_packages nftables
export SLOTWIRE_LAB=bench-two-servers SLOTWIRE_LAB_KERNEL=3 SLOTWIRE_EXTRA_3="cluster-arbiter yes"
export SLOTWIRE_EXTRA="cluster-node-timeout $timeout_ms;sync-replication yes;min-sync-replicas 0"
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT

lab up 3 cluster
TMPDIR=$work lab exec python3 "$root/bench/cluster/two_servers.py" "$count" "$timeout_ms"
