#!/usr/bin/env bash
# Runs counters.py in a lab with one node and a redis-server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 standalone \
  python3 "$here/counters.py" 10.77.0.1 7400
