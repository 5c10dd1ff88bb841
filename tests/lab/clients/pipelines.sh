#!/usr/bin/env bash
# Pipelined requests get the same replies as separate ones.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone timeout 500 python3 "$here/pipelines.py"
