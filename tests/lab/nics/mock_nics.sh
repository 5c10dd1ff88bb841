#!/usr/bin/env bash
# mock_nics.sh profiles|queues|faults [CASE...]: runs nodes on mock NICs; see mock_nics.py.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs TAP interfaces"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_MOCK=ice exec "$here/../../lib/with_lab" 1 standalone python3 "$here/mock_nics.py" "$@"
