#!/usr/bin/env bash
# allocation_sweep.sh MODULE CONFIG PART...: see allocation_sweep.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;appendfsync no;notify-keyspace-events KEA;hz 100"
exec "$here/../../lib/with_lab" 2 "$2" python3 "$here/allocation_sweep.py" "$1" "${@:3}"
