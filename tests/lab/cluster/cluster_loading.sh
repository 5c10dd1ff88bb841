#!/usr/bin/env bash
# A replica that loads its first full resync rejects clients but answers CLUSTER commands, so that redis-cli --cluster
# check finds no error.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-loading-$$ SLOTWIRE_EXTRA="key-load-delay 500000"
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; lab down; exit $code' EXIT
cli() { lab exec timeout 10 redis-cli -h "10.77.0.$1" "${@:2}" 2>&1; }
within() { # SECONDS WANTED COMMAND...: retries until the output starts with WANTED
  local end=$((SECONDS + $1)) wanted=$2 got
  shift 2
  until got=$("$@") && [[ $got == "$wanted"* ]]; do
    [ $SECONDS -lt $end ] || { echo "FAIL: $*: wanted '$wanted', got '$got'"; exit 1; }
    sleep 0.1
  done
}

lab up 2 cluster
within 1 OK cli 1 cluster addslotsrange 0 16383
within 1 OK cli 1 cluster meet 10.77.0.2 6379
within 20 OK cli 1 set key value
# With 20 keys, the replica validates the payload for ten seconds and then loads it for ten.
for i in {1..19}; do echo "set key:$i x"; done | lab exec redis-cli -h 10.77.0.1 > /dev/null
within 20 OK cli 2 cluster replicate "$(cli 1 cluster myid)"
within 60 LOADING cli 2 ping
for node in 1 2; do
  output=$(lab exec redis-cli --cluster check "10.77.0.$node:6379" 2>&1) || true
  [[ $output == *"All nodes agree about slots configuration"* && $output == *"All 16384 slots covered"* && $output != *"[ERR]"* ]] ||
    { echo "FAIL: by way of node $node: $output"; exit 1; }
done
within 0 LOADING cli 2 ping
