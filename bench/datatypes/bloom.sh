#!/usr/bin/env bash
# False-positive rates of Bloom filters, and PING latency during commands on a filter of 100 MB
. "$root/bench/lib/common.sh"

export SLOTWIRE_LAB=bench-bloom
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT

lab up 1 standalone
lab exec taskset -c 1 python3 "$root/bench/datatypes/bloom.py" 10.77.0.1 > "$work/figures"
while read -r what value unit; do figure "$what" "$value" "$unit"; done < "$work/figures"
