#!/usr/bin/env bash
# responder.sh: a node that is killed closes its connections, as the kernel does for a stock one.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
rounds=10
[ -z "${SLOTWIRE_AGAIN:-}" ] || rounds=4
# A primary that comes back without its data would leave its place to the replica.
export SLOTWIRE_EXTRA="appendonly yes;unixsocket socket"
EXPECT_NODE_DEAD=yes exec "$here/../lib/with_lab" 2 cluster python3 "$here/responder.py" --rounds $rounds "$@"
