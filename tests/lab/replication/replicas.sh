#!/usr/bin/env bash
# replicas.sh CONFIG [STORY…]: stock replicas of a node with configs/lab/CONFIG.conf: full and partial synchronisation
# under write load, links cut, peers that misbehave.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
config=$1; shift
exec "$here/../../lib/with_lab" 1 "$config" python3 "$here/replicas.py" "$@"
