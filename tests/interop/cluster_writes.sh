#!/usr/bin/env bash
# cluster_writes.sh [HIREDIS_CLUSTER]: clients that write without a pause while slots go round between our nodes and
# a stock one.
set -euo pipefail
. "$(dirname "$0")/packages.sh"
[ ! -e "${1:-}" ] || export HIREDIS_CLUSTER=$1
export TEST_LAB=${TEST_LAB:-test-writes-$$}
# Nobody is to be suspected on a busy machine: then a PUBLISH could be lost with a link.
export SLOTWIRE_EXTRA="cluster-node-timeout 15000;cluster-allow-replica-migration no"
exec "$here/../lib/with_lab" 3 cluster python3 "$here/cluster_writes.py"
