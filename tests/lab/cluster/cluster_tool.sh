#!/usr/bin/env bash
# cluster_tool.sh [valkey|balance]: "slotwire cluster" with three nodes, or with one node and two Valkey servers over TLS.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
lib=$here/../../lib
export SLOTWIRE_EXTRA="cluster-node-timeout 60000;${SLOTWIRE_EXTRA:-}"
[ "${1:-}" = valkey ] || exec "$lib/with_lab" 3 cluster python3 "$here/cluster_tool.py" "$@"
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$lib/certificates" "$TLS_FOLDER"
SLOTWIRE_EXTRA="tls-port 7000;tls-replication yes;tls-cluster yes;tls-cert-file $TLS_FOLDER/node.crt;\
tls-key-file $TLS_FOLDER/node.key;tls-ca-cert-file $TLS_FOLDER/ca.crt;$SLOTWIRE_EXTRA" \
  "$lib/with_peer" valkey-9.1 "$lib/with_lab" 1 cluster python3 "$here/cluster_tool.py" valkey
