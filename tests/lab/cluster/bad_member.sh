#!/usr/bin/env bash
# What a member of the cluster says wrongly: gossip, old frames, one vote several times.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 2 cluster python3 "$here/bad_member.py"
