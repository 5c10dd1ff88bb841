#!/usr/bin/env bash
# kernel.sh PART: runs a part of kernel.py, the tests of `nic kernel`, next to a node on a TAP port.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs the lab's bridge"; exit 77; }
config=standalone
[ "$1" != mixed ] || config=cluster
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;enable-debug-command yes;cluster-node-timeout 600000"
exec "$here/../../lib/with_lab" 1 $config python3 "$here/kernel.py" "$1"
