#!/usr/bin/env bash
# Runs cluster_publish.py in a lab of four nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 15000;cluster-link-sendbuf-limit 4mb"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/cluster_publish.py" "$@"
