#!/usr/bin/env bash
# failover_clients.sh HIREDIS_FAILOVER: runs failover_clients.py in a lab of four nodes.
set -euo pipefail
. "$(dirname "$0")/packages.sh"
export HIREDIS_FAILOVER=$1
export TEST_LAB=${TEST_LAB:-test-failing-$$}
exec "$here/../lib/with_lab" 4 cluster python3 "$here/failover_clients.py"
