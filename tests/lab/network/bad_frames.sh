#!/usr/bin/env bash
# Malformed frames: dropped and counted, no buffer is lost, and the neighbour goes on.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone /usr/bin/python3 "$here/bad_frames.py" 10.77.0.1
