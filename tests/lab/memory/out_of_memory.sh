#!/usr/bin/env bash
# out_of_memory.sh SCENARIO...: see out_of_memory.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0"
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/out_of_memory.py" "$@"
