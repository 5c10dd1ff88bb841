#!/usr/bin/env bash
# Runs databases.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="rdbchecksum no;repl-diskless-sync-delay 0;repl-backlog-size 200mb"
exec "$here/../../lib/with_lab" 4 standalone python3 "$here/databases.py" "$@"
