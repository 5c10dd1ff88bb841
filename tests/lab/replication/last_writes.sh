#!/usr/bin/env bash
# last_writes.sh: a primary that is told to end waits until its replica has everything (shutdown-timeout).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="empty-primary-restart serve;lcores 2"
exec "$here/../../lib/with_lab" 2 standalone python3 "$here/last_writes.py"
