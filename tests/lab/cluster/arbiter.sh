#!/usr/bin/env bash
# Runs arbiter.py in a simulated lab.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-node-timeout 20000;min-sync-replicas 0"
export SLOTWIRE_EXTRA_3="cluster-arbiter yes;availability-zone third-site"
exec "$here/../../lib/with_lab" 3 cluster python3 "$here/arbiter.py" "$@"
