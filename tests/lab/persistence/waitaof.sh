#!/usr/bin/env bash
# waitaof.sh: see waitaof.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/waitaof.py" "$@"
