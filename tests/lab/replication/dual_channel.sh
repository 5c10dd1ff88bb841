#!/usr/bin/env bash
# Dual-channel sync with Valkey 9.1 in both directions, and between two nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;dual-channel-replication-enabled yes;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_peer" valkey-9.1 "$here/../../lib/with_lab" 2 standalone python3 "$here/dual_channel.py"
