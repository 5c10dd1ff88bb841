#!/usr/bin/env bash
# data_sets.sh [SCENARIO...]: runs data_sets.py in a lab with one node.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exec "$here/../../lib/with_lab" 1 standalone python3 "$here/data_sets.py" "$@"
