#!/usr/bin/env bash
# One queue receives the packets of four lcores, whose clients are paused. The node must keep answering.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
SLOTWIRE_EXTRA="lcores 4;packet-buffers 2048" exec "$here/../../lib/with_lab" 1 standalone python3 "$here/one_queue.py"
