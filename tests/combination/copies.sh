#!/usr/bin/env bash
# copies.sh [OPTION...]: runs copies.py in a lab of its own, with Valkey. --help lists the options.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA='lcores 4;appendonly yes;repl-diskless-sync-delay 0'
exec "$here/../lib/with_peer" valkey-9.1 "$here/../lib/with_lab" 3 standalone python3 "$here/copies.py" "$@"
