#!/usr/bin/env bash
# A rate-limited ACL user that sends as fast as it can: its rate, and the latency of another user
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"

export SLOTWIRE_LAB=bench-user-limits
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT
measure() { lab exec taskset -c "$(($(nproc) - 1))" python3 "$root/bench/latency/user_limits/measure.py" "${RATE:-10000}" "$@"; }

lab up 1 standalone
measure latency "${ROUNDS:-5}" "$build_dir/bench/slotwire-ping-probe"
measure rates "${DURATION:-3}"
lab down
SLOTWIRE_LAB_LCORES=4 lab up 1 standalone
measure rates "${DURATION:-3}"
