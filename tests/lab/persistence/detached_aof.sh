#!/usr/bin/env bash
# Runs detached_aof.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="redis-compatibility 7.4"
exec "$here/../../lib/with_lab" 1 lcores python3 "$here/detached_aof.py" "$@"
