#!/usr/bin/env bash
# Runs bad_nodes_conf.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 cluster python3 "$here/bad_nodes_conf.py" "$@"
