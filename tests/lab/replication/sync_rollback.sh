#!/usr/bin/env bash
# Runs sync_rollback.py with two servers and an arbiter.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/sync_rollback.py" "$@"
