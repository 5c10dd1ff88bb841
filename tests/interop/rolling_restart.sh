#!/usr/bin/env bash
# rolling_restart.sh ROUNDS: runs rolling_restart.py in a lab of six nodes.
set -euo pipefail
# shellcheck source=tests/interop/packages.sh
. "$(dirname "$0")/packages.sh"
export TEST_LAB=${TEST_LAB:-test-rolling-$$}
exec "$here/../lib/with_lab" 6 cluster python3 "$here/rolling_restart.py" "$@"
