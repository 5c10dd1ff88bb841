#!/usr/bin/env bash
# Runs databases.py in a lab of two nodes. RDB checksums are off because the test edits a file.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="rdbchecksum no" exec "$here/../lib/with_lab" 2 standalone python3 "$here/databases.py" "$@"
