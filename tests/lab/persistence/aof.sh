#!/usr/bin/env bash
# aof.sh [STORY…]: the append-only file of a node with two lcores, through all that can happen to it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 2;save \"\""
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/aof.py" "$@"
