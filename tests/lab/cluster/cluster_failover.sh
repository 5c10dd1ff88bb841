#!/usr/bin/env bash
# Replicas and failovers: our nodes behind stock primaries, and stock ones behind ours; by command, and killed.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# A node that stalls for half of its timeout stops serving and voting for a while.
export SLOTWIRE_EXTRA="cluster-node-timeout 8000;repl-diskless-sync-delay 0"
# A node abandons a failover if saving nodes.conf takes over 2.5 s, as it may on a busy disk.
export SLOTWIRE_LAB_TMPFS=yes
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_failover.py" "$@"
