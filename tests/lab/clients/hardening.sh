#!/usr/bin/env bash
# Runs hardening.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA='rename-command MODULE "";user app on nopass ~* +@all -script|debug -module'
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/hardening.py" "$@"
