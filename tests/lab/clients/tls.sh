#!/usr/bin/env bash
# tls.sh cluster|replication|tickets|reserved: tests with several nodes that use TLS.
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
export SLOTWIRE_EXTRA="tls-port 7000;tls-replication yes;tls-cert-file $TLS_FOLDER/node.crt;\
tls-key-file $TLS_FOLDER/node.key;tls-ca-cert-file $TLS_FOLDER/ca.crt"
case $1 in
  cluster) SLOTWIRE_EXTRA="$SLOTWIRE_EXTRA;tls-cluster yes;cluster-allow-replica-migration no" \
    "$here/../../lib/with_lab" 3 cluster python3 "$here/tls_cluster.py" ;;
  replication) "$here/../../lib/with_lab" 2 standalone python3 "$here/tls_replication.py" ;;
  tickets) # Only the links that node 1 opens use the cluster secret, as a second TLS layer.
    secret=$(openssl rand -hex 32)
    (umask 077; printf '%s\n' "$secret" none > "$TLS_FOLDER/1"; printf '%s\n' none "$secret" > "$TLS_FOLDER/2")
    export SLOTWIRE_EXTRA_1="cluster-secret-file $TLS_FOLDER/1" SLOTWIRE_EXTRA_2="cluster-secret-file $TLS_FOLDER/2"
    SLOTWIRE_LAB_KERNEL=2 SLOTWIRE_EXTRA="$SLOTWIRE_EXTRA;tls-ticket-peers node;tls-auth-clients-user CN" \
    "$here/../../lib/with_lab" 2 standalone python3 "$here/tls_tickets.py" ;;
  reserved) SLOTWIRE_LAB_KERNEL=2 SLOTWIRE_EXTRA="$SLOTWIRE_EXTRA;maxclients 8" \
    SLOTWIRE_EXTRA_1="unixsocket $TLS_FOLDER/1" SLOTWIRE_EXTRA_2="unixsocket $TLS_FOLDER/2;lcores 2" \
    "$here/../../lib/with_lab" 2 standalone python3 "$here/reserved_clients.py" ;;
esac
