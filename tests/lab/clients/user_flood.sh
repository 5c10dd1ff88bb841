#!/usr/bin/env bash
# The clients of a rate-limited user send more than tcp-memory holds. Other clients must still be served.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="tcp-memory 4mb;packet-buffers 2048" exec "$here/../../lib/with_lab" 1 standalone python3 "$here/user_flood.py"
