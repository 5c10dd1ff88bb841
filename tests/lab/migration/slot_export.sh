#!/usr/bin/env bash
# slot_export.sh [SEED]: a node is the source of atomic slot migrations to Valkey 9.1 and to slotwire, over TLS.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
export SLOTWIRE_EXTRA="tls-port 7000;tls-replication yes;tls-cluster yes;tls-cert-file $TLS_FOLDER/node.crt;\
tls-key-file $TLS_FOLDER/node.key;tls-ca-cert-file $TLS_FOLDER/ca.crt;cluster-databases 6;cluster-node-timeout 60000;\
cluster-allow-replica-migration no;repl-diskless-sync-delay 0;${SLOTWIRE_EXTRA:-}"
"$here/../../lib/with_peer" valkey-9.1 "$here/../../lib/with_lab" 3 cluster python3 "$here/slot_export.py" "$@"
