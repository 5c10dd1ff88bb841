#!/usr/bin/env bash
# Mock NICs without RX interrupts: median latency with idle adaptive against idle busy, and idle CPU use
. "$root/bench/lib/common.sh"

profiles=${PROFILES:-bnxt bnxt_p5 gve i40e iavf ice netvsc} turns=${TURNS:-6}
[ "$(nproc)" -ge 2 ] || die "the lcore and the client need a CPU each"
[ -n "${SLOTWIRE_NO_BUILD-}${SLOTWIRE_BINARY-}" ] || ninja -C "$build_dir" main/slotwire-mock
export SLOTWIRE_LAB=bench-idle-latency
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT
for profile in $profiles; do
  SLOTWIRE_MOCK=$profile lab up 1 standalone > /dev/null
  lab exec taskset -c 1 python3 "$root/bench/idle/latency/measure.py" "$(lab node 1 pid)" "$turns" |
    while read -r metric value unit; do figure "${profile}_$metric" "$value" "$unit"; done
  lab down
done
