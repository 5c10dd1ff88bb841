#!/usr/bin/env bash
# toy_type.sh TOY_NODE NODE: runs toy_type.py on nodes that have the toy type, which the real node must not contain.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
grep -qa 'a toy' "$1"
if grep -qa 'a toy' "$2"; then echo "$2 contains the toy type"; exit 1; fi
SLOTWIRE_BINARY=$(realpath "$1")
export SLOTWIRE_BINARY
export SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;appendonly yes;appendfsync always;scrub-cpu-percent 100"
SLOTWIRE_EXTRA+=";cluster-allow-replica-migration no;cluster-node-timeout 120000;empty-primary-restart serve"
exec "$here/../lib/with_lab" 3 cluster python3 "$here/toy_type.py"
