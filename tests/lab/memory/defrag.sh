#!/usr/bin/env bash
# Runs defrag.py on a node with two lcores.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="lcores 2" exec "$here/../../lib/with_lab" 1 standalone python3 "$here/defrag.py" "$@"
