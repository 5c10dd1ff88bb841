#!/usr/bin/env bash
# What CLUSTER commands change on one of our nodes and on a stock one, alone and as replicas.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../lib/with_lab" 2 cluster python3 "$here/cluster_changes.py"
