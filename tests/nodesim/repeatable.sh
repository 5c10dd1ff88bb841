#!/usr/bin/env bash
# The same seed gives the same trace, in concurrent processes whose libraries are at different addresses.
set -euo pipefail
nodesim=$1 lab=$(dirname "$0")/../lab output=$(mktemp -d)
trap 'rm -r "$output"' EXIT
pids=()
for run in 1 2; do
  "$nodesim" --seeds 3 --episodes 1 --with lcores,stalls,commands,scripts,secret --without large,audit --list --keep-going > "$output/$run" &
  pids+=($!)
  SLOTWIRE_SEED=${SLOTWIRE_SEED:-1} SLOTWIRE_NODESIM=$(realpath "$(dirname "$nodesim")") "$lab/nemesis/run.py" all --episodes 1 > "$output/lab-$run" &
  pids+=($!)
done
# A failure must repeat too. Finding one is the job of the other tests.
for pid in "${pids[@]}"; do wait "$pid" || [ $? = 1 ]; done
diff <(grep '^seed' "$output/1") <(grep '^seed' "$output/2")
[ "$(grep -o 'trace [0-9a-f]*' "$output/1" | sort -u | wc -l)" = 3 ]
diff <(grep '^trace' "$output/lab-1") <(grep '^trace' "$output/lab-2")
grep -q '^trace' "$output/lab-1"
