#!/usr/bin/env bash
# damaged_aof.sh [SCENARIO...]: runs damaged_aof.py in a lab with one node.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/damaged_aof.py" "$@"
