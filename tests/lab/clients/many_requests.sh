#!/usr/bin/env bash
# More clients wait for a reply than the node has packet buffers. No request may be lost, and new clients are served.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="packet-buffers 2048" exec "$here/../../lib/with_lab" 1 standalone python3 "$here/many_requests.py"
