#!/usr/bin/env bash
# redis-cli --cluster against four of our nodes and two stock ones: every tool, every direction, broken migrations.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# A node that stalls for half of the node timeout replies CLUSTERDOWN.
export SLOTWIRE_EXTRA="cluster-allow-replica-migration no;cluster-node-timeout 10000"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/cluster_tools.py"
