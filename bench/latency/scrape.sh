#!/usr/bin/env bash
# What a scrape of /metrics costs the lcore, compared with INFO and PING
# shellcheck source=bench/lib/common.sh
. "$root/bench/lib/common.sh"

export SLOTWIRE_LAB=bench-scrape SLOTWIRE_EXTRA="metrics-port 9121"
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT
lab up 1 standalone
# An iteration's duration includes preemption, so keep other programs from preempting the lcore.
for task in "/proc/$(lab node 1 pid)"/task/*; do
  [[ $(< "$task/comm") != *worker* ]] || chrt --fifo --pid 1 "${task##*/}"
done
lab exec taskset -c "$(($(nproc) - 1))" python3 "$root/bench/latency/scrape.py" "${REQUESTS:-300}"
