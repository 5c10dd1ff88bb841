#!/usr/bin/env bash
# Runs empty_survivor.py with three nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 20000;repl-diskless-sync-delay 0"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/empty_survivor.py"
