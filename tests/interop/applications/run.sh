#!/usr/bin/env bash
# run.sh TEST [cluster]: runs an application test in a lab with one node of two lcores, or with three cluster nodes.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
lab=$here/../../lib/with_lab
export TEST_LAB=test-${1%.*}-$$
if [ "${2:-}" = cluster ]; then
  [ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
  exec "$lab" 3 cluster timeout 170 "$here/$1" 10.77.0.1 6379 cluster
fi
SLOTWIRE_EXTRA="lcores 0-$(($(nproc) > 1 ? 1 : 0))" exec "$lab" 1 standalone timeout 170 "$here/$1" 10.77.0.1 6379
