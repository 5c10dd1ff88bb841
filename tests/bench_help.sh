#!/usr/bin/env bash
# Every benchmark of scripts/bench prints help for --help, without starting anything.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
failed=0
names=$("$root/scripts/bench" | awk 'NR > 1 {print $1}')
for name in $names; do
  output=$(timeout 10 "$root/scripts/bench" "$name" --help) && [ -n "$output" ] || {
    printf 'FAIL: scripts/bench %s --help: %s\n' "$name" "$output"
    failed=1
  }
done
[[ $("$root/scripts/bench" failover --help) == *TIMEOUTS=* ]] || { echo "FAIL: the help of failover lists no settings"; failed=1; }
exit $failed
