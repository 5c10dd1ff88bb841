#!/usr/bin/env bash
# See progress.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 3 standalone python3 "$here/progress.py"
