#!/usr/bin/env bash
# Two nodes are connected by memif, which no other process can join. One is killed, and the peer still considers its
# connections open. The guard reopens the port to reset them; if it cannot, the restarted node must. The test queries
# the nodes through unix sockets.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
binary=${SLOTWIRE_BINARY:-${SLOTWIRE_BUILD:-$root/build}/main/slotwire}
work=$(mktemp -d /tmp/slotwire-left.XXXXXX)
declare -A pids
guard=''
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 20 "$work"/*/*.log || true
  for pid in "${pids[@]}" $guard; do kill -KILL "$pid" 2> /dev/null || true; done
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
  ${unshared:+unshare --net} "$binary" --nic "$3" --ip "$2/24" --dir "$work/$1" --unixsocket "$work/$1/socket" --logfile "$work/$1/node.log" --save "" \
    --packet-buffers 8192 --protected-mode no "${@:4}" > "$work/$1/start.log" 2>&1 &
  pids[$1]=$!
  within 60 "$1 runs" answers "$1"
}
has_replicas() { [ "$(info stays replication connected_slaves)" = "$1" ]; }

# The primary sends its replica neither PINGs nor keepalives.
start stays 10.99.0.1 "memif:$work/memif,server" --repl-ping-replica-period 3600 --repl-timeout 7200 --tcp-keepalive 0
start_replica() {
  start dies 10.99.0.2 "memif:$work/memif" --replicaof 10.99.0.1 6379
  within 30 "it has a replica" has_replicas 1
  sleep 1
}
crash() {
  guard=$(pgrep -P "${pids[dies]}")
  kill -KILL "${pids[dies]}"
  wait "${pids[dies]}" || true
}
guard_has_exited() { ! read -rd '' _ 2> /dev/null < "/proc/$guard/cmdline"; }

start_replica
crash
within 60 "the guard resets the connection" has_replicas 0
# From there, the node cannot reach the guard's socket, so only its claim on the port can end the guard.
unshared=yes start_replica
within 30 "the guard has left the port to a node in another network namespace" guard_has_exited

mv "$work/memif" "$work/hidden"
crash
within 60 "the guard gives up" guard_has_exited
guard=''
grep -q "slotwire-guard cannot reopen the port: nic memif:" "$work/dies/node.log" || fail "the guard has logged no cause"
[ -s "$work/dies/connections.left" ] || fail "the open connections are not saved"
mv "$work/hidden" "$work/memif"
has_replicas 1 || fail "the replica is gone already: this test shows nothing"
start dies 10.99.0.2 "memif:$work/memif"
within 20 "the restarted node resets the old connection" has_replicas 0
[ ! -e "$work/dies/connections.left" ] || fail "the file is still there"
