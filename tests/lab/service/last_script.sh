#!/usr/bin/env bash
# Runs last_script.py in a lab with two nodes.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="empty-primary-restart serve"
export SLOTWIRE_CPU_SLOWNESS=50 # a loop in a script would otherwise take hardly any simulated time
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/last_script.py"
