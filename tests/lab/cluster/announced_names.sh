#!/usr/bin/env bash
# Runs announced_names.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;cluster-allow-replica-migration no"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/announced_names.py" "$@"
