#!/usr/bin/env bash
# tracking.sh CONFIG: runs tracking.py in a lab with one node and a redis-server.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
commands=2500
[ -z "${SLOTWIRE_LONG:-}" ] || commands=200000
WITH_REDIS=7400 exec "$here/../lib/with_lab" 1 "$1" python3 "$here/tracking.py" 10.77.0.1 7400 --commands "$commands"
