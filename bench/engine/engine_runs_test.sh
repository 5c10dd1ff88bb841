#!/usr/bin/env bash
# Checks that the options in the help of scripts/bench engine work. Argument: engine-bench.
set -euo pipefail
engine=$1
root=$(cd "$(dirname "$0")/../.." && pwd)
failed=0
runs() {
  local out lines code=0
  out=$(timeout 60 "$engine" --rounds 1 --requests 100 --keys 1000 "$@") || code=$?
  lines=$(grep -c '^engine ' <<< "$out") || true # none is 0
  [ "$code $lines" = "0 4" ] || { echo "FAIL: $* exited with status $code and printed $lines of 4 lines"; failed=1; }
}
user=$("$root/scripts/bench" engine --help | sed -n "s/^ *--user '\([^']*\)'.*/\1/p")
[ -n "$user" ] || { echo "FAIL: the help has no example of --user"; exit 1; }
runs --user "$user"
runs --mix set-ex,90:10
runs --order zipf --log
runs --script
runs --limiter --cluster
# The workloads verify every reply.
for workload in sessions 'mget --cluster' 'cache-aside --log' ycsb-a 'sessions --lcores 2 --maxmemory 1gb' \
  'script --lcores 2 --log' 'spublish --lcores 2 --cluster' hot-zrange; do
  # shellcheck disable=SC2086  # a name and its options
  out=$(timeout 60 "$engine" --rounds 1 --requests 1000 --keys 2000 --workload $workload) || out="status $?"
  [[ $out = "engine ${workload%% *} 32 "* ]] || { echo "FAIL: --workload $workload: $out"; failed=1; }
done
# Each serial stage takes time, and the AOF has the writes.
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
out=$(timeout 60 "$engine" --rounds 3 --requests 5000 --keys 2000 --workload set --lcores 2 --replica --tso --aof "$dir") || out="status $?"
for field in bytes sequencer sender writer; do
  [[ $out =~ log_$field=[0.]*[1-9] ]] || { echo "FAIL: --replica --aof reports no log_$field: $out"; failed=1; }
done
grep -qrw SET "$dir" || { echo "FAIL: --aof has written no SET"; failed=1; }
out=$(LC_ALL=C sed -E '/^#(SUM|HISTORY|RESUME)/d' "$dir"/*/*.incr.aof | timeout 60 "$engine" --lcores 2 --primary) || out="status $?"
[[ $out =~ log_receiver=[0.]*[1-9] ]] || { echo "FAIL: --primary reports no log_receiver: $out"; failed=1; }
# --apart starts one node per lcore, even if the nodes have to share a CPU.
apart=$(cd "$root" &&
  taskset --cpu-list "$(taskset -cp $$ | sed 's/.*: \([0-9]*\).*/\1/')" \
    python3 -B -c 'from bench.engine import engine; print(len(engine.Size(3, 10, 1, apart=True).commands(["x"])))')
[ "$apart" = 3 ] || { echo "FAIL: --apart started $apart nodes for 3 lcores"; failed=1; }
exit $failed
