#!/usr/bin/env bash
# standby.sh SCRIPT [CASE...]: runs a script that builds its clusters with tests/lib/standby.py. The lab has
# STANDBY_NODES nodes (default 11, the simulator's limit).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 2000;repl-backlog-size 16mb;${SLOTWIRE_EXTRA:-}"
exec "$here/../../lib/with_lab" "${STANDBY_NODES:-11}" cluster python3 "$here"/../*/"$1.py" "${@:2}"
