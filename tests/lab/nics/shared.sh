#!/usr/bin/env bash
# shared.sh PART: runs a part of shared.py, the tests of shared interfaces, next to a node on a TAP port.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs the lab's bridge"; exit 77; }
peer=()
[ "$1" != cluster ] || peer=("$here/../../lib/with_peer" valkey-9.1)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0"
exec "${peer[@]}" "$here/../../lib/with_lab" 1 standalone python3 "$here/shared.py" "$1"
