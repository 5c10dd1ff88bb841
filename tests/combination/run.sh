#!/usr/bin/env bash
# run.sh [OPTION...]: the combination test in a lab of its own. --help lists the options.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
build=${SLOTWIRE_BUILD:-$here/../../build}
exec "$here/../lib/with_lab" 2 standalone python3 "$here/combination.py" --allocator "$build/tests/failing_allocator.so" "$@"
