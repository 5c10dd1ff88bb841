#!/usr/bin/env bash
# metrics-port: the metrics, the health checks and the server's limits; see metrics.py.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs two nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
SLOTWIRE_EXTRA="metrics-port 9121;lcores 2;repl-diskless-sync-delay 0" \
  "$here/../../lib/with_lab" 2 standalone python3 "$here/metrics.py"
