#!/usr/bin/env bash
# sites.sh SCRIPT [CASE...]: runs a script such as site_safety.py with seven nodes, which each case sets up again.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 2000;save \"\""
exec "$here/../../lib/with_lab" 7 cluster python3 "$here"/../*/"$1.py" "${@:2}"
