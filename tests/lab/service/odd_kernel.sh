#!/usr/bin/env bash
# odd_kernel.sh SHIM: runs odd_kernel.py in a private network namespace.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
binary=${SLOTWIRE_BINARY:-${SLOTWIRE_BUILD:-$here/../../../build}/main/slotwire}
exec unshare --net python3 "$here/odd_kernel.py" "$binary" "$1"
