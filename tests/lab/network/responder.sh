#!/usr/bin/env bash
# Runs responder.py in a lab of two cluster nodes.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
rounds=10
# Without persistence, the restarted primary would yield to its replica.
export SLOTWIRE_EXTRA="appendonly yes;unixsocket socket"
exec "$here/../../lib/with_lab" 2 cluster python3 "$here/responder.py" --rounds $rounds "$@"
