#!/usr/bin/env bash
# Synchronous replication with real nodes. Without an argument: slotwire nodes with TLS, a restricted replication user
# and two lcores. With redis-8.8 or valkey-9.1: a cluster that also has members of that kind.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="cluster-allow-replica-migration no;cluster-replica-validity-factor 0"
if [ $# != 0 ]; then
  SLOTWIRE_EXTRA+=";cluster-node-timeout 20000;min-sync-replicas 0"
  exec "$here/../../lib/with_peer" "$1" "$here/../../lib/with_lab" 5 cluster python3 "$here/sync_neighbours.py"
fi
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
# With this timeout, a replica leaves the in-sync set only when the test wants it to.
SLOTWIRE_EXTRA+=";cluster-node-timeout 60000;lcores 2;tls-port 7000;tls-replication yes;tls-cluster yes"
SLOTWIRE_EXTRA+=";tls-cert-file $TLS_FOLDER/node.crt;tls-key-file $TLS_FOLDER/node.key"
SLOTWIRE_EXTRA+=";tls-ca-cert-file $TLS_FOLDER/ca.crt;masteruser replication;masterauth secret"
SLOTWIRE_EXTRA+=";user replication on >secret +psync +replconf +ping +info +cluster|failover +cluster|syncslots"
SLOTWIRE_EXTRA+=";user application on >secret ~* +get +set"
# Node 1 starts first, and so gets the ports of the loopback.
SLOTWIRE_EXTRA+=";unixsocket socket;bind 127.0.0.1"
"$here/../../lib/with_lab" 6 cluster python3 "$here/sync_replication.py"
