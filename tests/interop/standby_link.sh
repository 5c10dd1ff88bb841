#!/usr/bin/env bash
# Tests the link between two sites with real processes, and redis-py's choice of a site; see standby_link.py.
set -euo pipefail
. "$(dirname "$0")/conda.sh"
. "$here/tls_options.sh"
SLOTWIRE_LAB_KERNEL=2 "$here/../lib/with_lab" 3 cluster "$CURRENT_PYTHON" "$here/standby_link.py"
