#!/usr/bin/env bash
# Runs users.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/users.py" "$@"
