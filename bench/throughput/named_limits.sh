# Whether slotwire-benchmark names a deliberately slow generator, link and node.
# It runs slotwire-loadgen on CPU 0 and the node on CPU 1, over SSH between two namespaces.
# Valgrind slows a program, and tbf the link. The reports are kept if REPORTS names a directory.
set -euo pipefail
if [ "${1:-}" != --inside ]; then
  "$root/tests/lib/with_sshd" bash "$root/bench/throughput/named_limits.sh" --inside
  exit
fi
status=0

# expect LIMIT WORKLOAD
expect() {
  local line
  line=$(slotwire-benchmark server --ssh "$SSH" --server-cpus 1 --client-cpus 0 --peer none --keys 1000 --p99 500 \
    --connections 16 --seconds 2 --steps 3 --repeats 1 --workloads "$2" --report "${REPORTS:-$WORK}/$1.html" |
    tee "$WORK/log" | grep -F '; limit: ') || { cat "$WORK/log"; exit 1; }
  echo "expected $1: ${line#*] }"
  [[ $line == *"; limit: $1 ("* ]] || status=1
}

# slowed PROGRAM COMMAND...
slowed() {
  local program=$WORK/bin/$1
  mv "$program" "$program.real"
  printf '#!/bin/sh\nexec valgrind -q --tool=lackey "%s" "$@"\n' "$program.real" > "$program"
  chmod +x "$program"
  "${@:2}"
  mv "$program.real" "$program"
}

slowed slotwire-loadgen expect generator get-pipelined
slowed slotwire expect lcores get-pipelined
tc -n server qdisc add dev wire0 root tbf rate 200mbit burst 128k latency 200ms
expect wire get-large
exit $status
