#!/usr/bin/env bash
# Runs last_script.py in a lab with one node.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="empty-primary-restart serve"
exec "$here/../lib/with_lab" 1 standalone python3 "$here/last_script.py"
