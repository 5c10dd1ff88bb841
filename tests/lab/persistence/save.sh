#!/usr/bin/env bash
# Runs save.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="rdbcompression no"
exec "$here/../../lib/with_lab" 1 lcores python3 "$here/save.py" "$@"
