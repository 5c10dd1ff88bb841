#!/usr/bin/env bash
# A primary is shut down or killed. It is replaced before the node timeout only if it was killed and does not restart.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# A dead process has a tenth of the node timeout to restart; a minute is enough on any machine.
export SLOTWIRE_EXTRA="cluster-node-timeout 600000;repl-diskless-sync-delay 0;appendonly yes;appendfsync always"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/dead_process.py"
