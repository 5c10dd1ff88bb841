#!/usr/bin/env bash
# Write rate during a full resync and during a slow backup, with and without spilling to disk
#
# The primary, the replica and the clients share this machine's CPUs. Compression is off. Limits have their defaults.
. "$root/bench/lib.sh"

keys=${KEYS:-10000000} size=${SIZE:-200}
export SLOTWIRE_LAB=bench-resync SLOTWIRE_EXTRA="repl-diskless-sync-delay 0;rdbcompression no"
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT

lab up 2 > /dev/null
lab exec python3 "$root/bench/resync.py" "$keys" "$size" | while read -r quantity value unit; do
  figure "$quantity" "$value" "$unit"
done
