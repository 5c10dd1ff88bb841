#!/usr/bin/env bash
# Tests client libraries over TLS, with hostname verification and client certificates: on one node, then in a cluster.
set -euo pipefail
. "$(dirname "$0")/packages.sh"
. "$here/tls_options.sh"
# shellcheck disable=SC2016 # for the inner shell
"$here/../lib/with_lab" 1 standalone bash -euc '
  timeout 120 node "$NODE_MODULES/ioredis.mjs" 10.77.0.1 7000
  timeout 120 node "$NODE_MODULES/node-redis.mjs" 10.77.0.1 7000
  timeout 60 /usr/bin/python3 "$0/users.py" 10.77.0.1 7000' "$here"
for bus in yes no; do
  echo "== tls-cluster $bus"
  [ $bus = no ] || export CLUSTER_TLS=7000
  # shellcheck disable=SC2016
  SLOTWIRE_EXTRA="$SLOTWIRE_EXTRA;tls-cluster $bus" "$here/../lib/with_lab" 3 cluster bash -euc '
    "$0/make_cluster.sh" 10.77.0.1 10.77.0.2 10.77.0.3
    timeout 120 node "$NODE_MODULES/tls_cluster.mjs" 10.77.0.2 7000
    timeout 60 /usr/bin/python3 "$0/tls_cluster.py" 10.77.0.3 7000' "$here"
  unset CLUSTER_TLS
done
