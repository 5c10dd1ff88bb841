#!/usr/bin/env bash
# Runs sync_restart.py with four nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# A replica that stalls for half the node timeout leaves the set, which closes the connections with held replies.
export SLOTWIRE_EXTRA="cluster-node-timeout 30000;cluster-allow-replica-migration no;repl-diskless-sync-delay 0;\
metrics-port 9121"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/sync_restart.py"
