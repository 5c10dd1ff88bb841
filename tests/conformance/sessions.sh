#!/usr/bin/env bash
# Runs sessions.py in a lab with one node at level 7.4 and Redis 7.4.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
WITH_REDIS=7400 exec "$here/at_7.4" "$here/../lib/with_lab" 1 standalone python3 "$here/sessions.py" 10.77.0.1 7400
