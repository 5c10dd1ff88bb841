#!/usr/bin/env bash
# Duration of the time slices of eviction and defragmentation, next to a control that shows the machine's own pauses
#
# KEYS is the number of small keys, or of elements in the large aggregates. The rows "free" show the slices that free
# the victims or the moved blocks. After each slice, the control spins for the same time, but at most 50 us. A control
# that takes more than 100 us was stopped by an interrupt or by the host. Samples in which the kernel ran another
# thread are left out of both series. "blocked" counts the slices above 100 us in which the thread slept.
. "$root/bench/lib/common.sh"

"$build_dir/bench/slice-bench" "${KEYS:-1000000}"
