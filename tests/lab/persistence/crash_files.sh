#!/usr/bin/env bash
# Runs crash_files.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;appendfsync always;min-sync-replicas 0;cluster-node-timeout 30000"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/crash_files.py" "$@"
