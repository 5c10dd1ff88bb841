#!/usr/bin/env bash
# Runs aof_resume.py. Argument: standalone, site or site_async.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;lcores 2"
lab=(3 cluster)
[ "$1" != standalone ] || lab=(2 standalone)
exec "$here/../../lib/with_lab" "${lab[@]}" python3 "$here/aof_resume.py" "$1"
