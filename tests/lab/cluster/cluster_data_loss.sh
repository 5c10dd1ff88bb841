#!/usr/bin/env bash
# Runs cluster_data_loss.py with three nodes and Redis 8.8.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;cluster-databases 16;cluster-allow-replica-migration no;cluster-node-timeout 60000"
exec "$here/../../lib/with_peer" redis-8.8 "$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_data_loss.py"
