#!/usr/bin/env bash
# Runs client_cache.mjs against a node with two lcores, then against a cluster.
set -euo pipefail
hosts=(10.77.0.1 10.77.0.2 10.77.0.3)

case ${1:-} in
  alone) exec timeout 120 node "$NODE_MODULES/client_cache.mjs" 10.77.0.1 ;;
  cluster)
    bash "$(dirname "$0")/make_cluster.sh" "${hosts[@]}"
    exec timeout 120 node "$NODE_MODULES/client_cache.mjs" "${hosts[@]}"
    ;;
  ?*) echo "FAIL: no case is named $1"; exit 2 ;;
esac
. "$(dirname "$0")/packages.sh"
export TEST_LAB=${TEST_LAB:-test-cache-$$}
"$here/../lib/with_lab" 1 lcores bash "$here/client_cache.sh" alone
exec "$here/../lib/with_lab" 3 cluster bash "$here/client_cache.sh" cluster
