#!/usr/bin/env bash
# Runs user_limits.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 4;metrics-port 9121;repl-diskless-sync-delay 0;cluster-databases 2;appendonly yes"
exec "$here/../../lib/with_lab" 4 cluster python3 "$here/user_limits.py"
