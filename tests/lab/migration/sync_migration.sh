#!/usr/bin/env bash
# Slot migration between shards with synchronous replication.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 120000;repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" 6 cluster python3 "$here/sync_migration.py"
