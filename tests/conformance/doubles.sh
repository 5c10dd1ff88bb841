#!/usr/bin/env bash
# doubles.sh [OPTION...]: runs doubles.py in a lab with one node and a redis-server. Run it under at_7.4.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 standalone python3 "$here/doubles.py" 10.77.0.1 7400 "$@"
