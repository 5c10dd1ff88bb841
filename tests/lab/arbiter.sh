#!/usr/bin/env bash
# Runs arbiter.py with two nodes on TAP ports.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 20000;repl-diskless-sync-delay 0;min-sync-replicas 0"
exec "$here/../lib/with_lab" 2 cluster python3 "$here/arbiter.py"
