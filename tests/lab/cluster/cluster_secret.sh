#!/usr/bin/env bash
# cluster_secret.sh [rotation]: names in certificates and the cluster secret on real processes, or changes of the secret.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;masterauth replica-password;masteruser replica"
SLOTWIRE_EXTRA+=";user replica on >replica-password ~* &* +@all"
if [ "${1:-}" = rotation ]; then
  SLOTWIRE_EXTRA+=";cluster-node-timeout 1000;lcores 2"
  for i in 1 2 3 4; do
    export "SLOTWIRE_EXTRA_$i=sync-replication yes;min-sync-replicas 0;availability-zone server-$((i % 2))"
  done
  export SLOTWIRE_EXTRA_5="cluster-arbiter yes;availability-zone third"
  exec "$here/../../lib/with_lab" 6 cluster python3 "$here/cluster_secret.py" rotation
fi
TLS_FOLDER=$(mktemp -d)
trap 'rm -r "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
SLOTWIRE_EXTRA+=";cluster-node-timeout 15000;cluster-port 16379;metrics-port 9121;tls-port 6380;tls-cluster yes;tls-replication yes"
SLOTWIRE_EXTRA+=";tls-ca-cert-file $TLS_FOLDER/ca.crt;tls-cert-file $TLS_FOLDER/node.crt;tls-key-file $TLS_FOLDER/node.key"
export TLS_FOLDER SLOTWIRE_LAB_KERNEL=2
"$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_secret.py" certificates
