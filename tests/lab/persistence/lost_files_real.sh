#!/usr/bin/env bash
# See lost_files_real.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_EXTRA="appendonly yes;appendfsync always;save 3600 1;enable-protected-configs yes"
exec "$here/../../lib/with_lab" 1 cluster python3 "$here/lost_files_real.py"
