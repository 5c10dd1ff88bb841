#!/usr/bin/env bash
# Two nodes are connected by memif, which no other process can join. One is killed. When it restarts, it must reset its
# old connections, which the peer still considers open. The test queries the nodes through unix sockets.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
binary=${SLOTWIRE_BINARY:-${SLOTWIRE_BUILD:-$root/build}/main/slotwire}
work=$(mktemp -d /tmp/slotwire-left.XXXXXX)
declare -A pids
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 20 "$work"/*/*.log || true
  for pid in "${pids[@]}"; do kill -KILL "$pid" 2> /dev/null || true; done
  rm -rf "$work"
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() { echo "FAIL: $*"; exit 1; }
cli() { timeout 10 redis-cli -s "$work/$1/socket" "${@:2}"; }
info() { cli "$1" info "$2" | tr -d '\r' | sed -n "s/^$3://p"; }
# within SECONDS WHAT COMMAND...: until it succeeds.
within() {
  local end=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    [ $SECONDS -lt $end ] || fail "$what"
    sleep 0.1
  done
  echo "ok   $what"
}
answers() { [ "$(cli "$1" ping 2> /dev/null)" = PONG ]; }
start() { # NAME ADDRESS NIC OPTION...
  mkdir -p "$work/$1"
  "$binary" --nic "$3" --ip "$2/24" --dir "$work/$1" --unixsocket "$work/$1/socket" --logfile "$work/$1/node.log" --save "" \
    --packet-buffers 8192 "${@:4}" > "$work/$1/start.log" 2>&1 &
  pids[$1]=$!
  within 60 "$1 runs" answers "$1"
}
has_replicas() { [ "$(info stays replication connected_slaves)" = "$1" ]; }

# The primary sends its replica neither PINGs nor keepalives.
start stays 10.99.0.1 "memif:$work/memif,server" --repl-ping-replica-period 3600 --repl-timeout 7200 --tcp-keepalive 0
start dies 10.99.0.2 "memif:$work/memif" --replicaof 10.99.0.1 6379
within 30 "it has a replica" has_replicas 1
sleep 1
kill -KILL "${pids[dies]}"
wait "${pids[dies]}" || true
written() { [ -s "$work/dies/connections.left" ]; }
within 10 "the open connections are saved" written
has_replicas 1 || fail "the replica is gone already: this test shows nothing"
start dies 10.99.0.2 "memif:$work/memif"
within 20 "the restarted node resets the old connection" has_replicas 0
[ ! -e "$work/dies/connections.left" ] || fail "the file is still there"
