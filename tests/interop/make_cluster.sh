#!/usr/bin/env bash
# make_cluster.sh HOST...: creates a cluster and waits until every node reports cluster_state:ok. CLUSTER_TLS is the TLS
# port if the nodes use tls-cluster, with the certificates in TLS_FOLDER.
set -euo pipefail
tls=()
[ -z "${CLUSTER_TLS:-}" ] ||
  tls=(--tls --cacert "$TLS_FOLDER/ca.crt" --cert "$TLS_FOLDER/client.crt" --key "$TLS_FOLDER/client.key")
timeout 60 redis-cli --cluster create "${@/%/:${CLUSTER_TLS:-6379}}" --cluster-yes "${tls[@]}" > /dev/null
for host; do
  for ((i = 0; ; i++)); do
    [[ $(timeout 10 redis-cli -h "$host" cluster info) == cluster_state:ok* ]] && break
    [ $i -lt 300 ] || { echo "the cluster does not work for $host" >&2; exit 1; }
    sleep 0.1
  done
done
