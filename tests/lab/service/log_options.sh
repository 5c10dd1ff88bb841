#!/usr/bin/env bash
# Runs log_options.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/log_options.py" "$@"
