# shellcheck shell=bash disable=SC2034  # sourced: the names are used by the others
# Sourced: a node on a port and in a network that the laboratory does not make. The test adds its namespaces to the list;
# however it ends, nothing is left of them.
# shellcheck source=scripts/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../scripts/lib.sh"
binary=$node_binary
work=$(mktemp -d /tmp/slotwire-lone.XXXXXX)
node='' namespaces=()
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 30 "$work"/*.log || true
  [ -z "$node" ] || kill -KILL "$node" 2> /dev/null || true
  for netns in "${namespaces[@]}"; do
    # With the guard of a node that was killed, which would speak on for minutes.
    ip netns pids "$netns" 2> /dev/null | xargs -r kill -KILL 2> /dev/null || true
    ip netns del "$netns" 2> /dev/null || true
  done
  rm -rf "$work"
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() { echo "FAIL: $*"; exit 1; }

# node_start NETNS OPTION...: returns when it is ready.
node_start() {
  ip netns exec "$1" "$binary" --dir "$work" --logfile "$work/node.log" --packet-buffers 8192 --save "" \
    --protected-mode no "${@:2}" > "$work/start.log" 2>&1 &
  node=$!
  for _ in $(seq 300); do
    grep -qs "Ready to accept" "$work/node.log" && return
    kill -0 "$node" || fail "the node did not start"
    sleep 0.1
  done
  fail "the node does not get ready"
}

node_stop() {
  local code=0
  kill "$node"
  wait "$node" || code=$?
  node=''
  [ $code = 0 ] || fail "the node ended with $code"
  grep -q "bye bye" "$work/node.log" || fail "no orderly end in the log"
  rm "$work/node.log"
}
