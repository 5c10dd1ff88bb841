#!/usr/bin/env bash
# Tests the status page in headless Chromium; see status_page.py.
set -euo pipefail
command -v chromium > /dev/null || { echo "needs chromium"; exit 77; }
[[ $(command -v chromium) != /snap/* ]] || { echo "needs a chromium that is not confined as a snap"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
# Only the test starts failovers.
export SLOTWIRE_EXTRA="metrics-port 9121;cluster-node-timeout 2000;cluster-replica-no-failover yes"
exec "$here/../lib/with_lab" 7 cluster python3 "$here/status_page.py"
