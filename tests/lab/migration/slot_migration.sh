#!/usr/bin/env bash
# slot_migration.sh [valkey-cli]: runs slot_migration.py with four nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;appendfsync no;repl-diskless-sync-delay 0;cluster-allow-replica-migration no;cluster-node-timeout 120000"
peer=()
[ $# = 0 ] || peer=("$here/../../lib/with_peer" valkey-9.1)
exec "${peer[@]}" "$here/../../lib/with_lab" 4 cluster python3 "$here/slot_migration.py" "$@"
