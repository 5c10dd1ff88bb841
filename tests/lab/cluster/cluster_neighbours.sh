#!/usr/bin/env bash
# cluster_neighbours.sh valkey|redis: a cluster with Valkey 9.1 (over TLS) or with Redis 8.8.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-allow-replica-migration no;cluster-node-timeout 60000"
if [ "$1" = redis ]; then
  exec "$here/../../lib/with_peer" redis-8.8 "$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_redis_8.py"
fi
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
SLOTWIRE_EXTRA+=";cluster-databases 16;tls-port 7000;tls-replication yes;tls-cluster yes"
SLOTWIRE_EXTRA+=";tls-cert-file $TLS_FOLDER/node.crt;tls-key-file $TLS_FOLDER/node.key"
SLOTWIRE_EXTRA+=";tls-ca-cert-file $TLS_FOLDER/ca.crt"
"$here/../../lib/with_peer" valkey-9.1 "$here/../../lib/with_lab" 3 cluster python3 "$here/cluster_valkey.py"
