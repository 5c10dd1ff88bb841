#!/usr/bin/env bash
# The table and the plot of suite or suite-dpdk from its results file, without measuring
# Builds its own programs and needs no root.
# Usage: scripts/bench suite-report RESULTS PLOT
# shellcheck disable=SC2154  # scripts/bench sets root

[ $# = 2 ] || die "usage: scripts/bench suite-report RESULTS PLOT"
python3 -B "$root/bench/suite/report.py" "$@"
