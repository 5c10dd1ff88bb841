#!/usr/bin/env bash
# See durable_peers.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="lcores 2;appendonly yes;aof-write-before-reply yes;repl-diskless-sync-delay 0;cluster-node-timeout 60000"
exec "$here/../../lib/with_lab" 1 cluster python3 "$here/durable_peers.py"
