#!/usr/bin/env bash
# Every type through stock cluster clients, RESP2 and RESP3, which follow slots that move.
set -euo pipefail
hosts=(10.77.0.1 10.77.0.2 10.77.0.3)

if [ "${1:-}" = inside ]; then
  bash "$(dirname "$0")/make_cluster.sh" "${hosts[@]}"
  exec timeout 120 node "$NODE_MODULES/every_type.mjs" "${hosts[@]}"
fi
. "$(dirname "$0")/packages.sh"
export TEST_LAB=${TEST_LAB:-test-types-$$}
exec "$here/../lib/with_lab" 3 cluster bash "$here/cluster_types.sh" inside
