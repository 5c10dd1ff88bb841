#!/usr/bin/env bash
# Runs sort_cluster.py in a lab with two cluster nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# The lab's short node timeout would end a handshake during a stall.
export SLOTWIRE_EXTRA="lcores 2;cluster-node-timeout 30000;${SLOTWIRE_EXTRA:-}"
exec "$here/at_7.4" "$here/../lib/with_lab" 2 cluster python3 "$here/sort_cluster.py"
