#!/usr/bin/env bash
# Runs sync_kill.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# A full resync then takes long enough for most kills to interrupt one.
export SLOTWIRE_CPU_SLOWNESS=10
exec "$here/../../lib/with_lab" 3 standalone python3 "$here/sync_kill.py" "$@"
