#!/usr/bin/env bash
# Access control: bind on the kernel's loopback, protected-mode and rename-command.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-guests-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB/node-1
export SLOTWIRE_EXTRA='bind 127.0.0.1 -::1;protected-mode yes;appendonly yes;rename-command SET put;rename-command FLUSHALL ""'
redis=''
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; [ -z "$redis" ] || kill "$redis"; lab down; exit $code' EXIT
fail() { echo "FAIL: $*"; exit 1; }
cli() { lab exec timeout 10 redis-cli "$@" 2>&1; }
expect() { # WANTED CMD...
  local wanted=$1 got; shift
  got=$("$@") || true
  # shellcheck disable=SC2053  # a pattern
  [[ $got == $wanted ]] || fail "$*: wanted '$wanted', got '$got'"
  echo "ok   $* -> ${got:0:80}"
}
# Prints the reply to a PING from an address outside the node's subnets.
stranger() {
  lab exec python3 - << 'T'
import socket
with socket.create_connection(("10.77.0.1", 6379), 10, ("192.0.2.7", 0)) as s:
    s.sendall(b"PING\r\n")
    print(s.recv(2000).decode().strip())
T
}

lab up 1 standalone
# The kernel accepts this address, but it is none of the host's own, which a TAP port admits.
lab exec ip route add local 192.0.2.7/32 dev lo src 127.0.0.1

echo "programs of this machine, by the kernel's loopback"
expect PONG cli -h 127.0.0.1 ping
expect PONG cli -h ::1 ping
expect "*addr=127.0.0.1:* laddr=127.0.0.1:6379 *" cli -h 127.0.0.1 client list
lab exec timeout 60 redis-benchmark -h 127.0.0.1 -q -c 50 -n 20000 -t get > /dev/null || fail "redis-benchmark"

echo "strangers"
expect "-DENIED Redis is running in protected mode*" stranger
expect PONG cli -h 10.77.0.1 ping
expect OK cli -h 127.0.0.1 config set protected-mode no
expect +PONG stranger
expect OK cli -h 127.0.0.1 config set protected-mode yes requirepass secret
expect "-NOAUTH*" stranger
expect OK cli -h 127.0.0.1 -a secret --no-auth-warning config set requirepass ""

echo "the log warns of the lockout twice: at startup, and when the password was removed"
expect OK cli -h 127.0.0.1 config set timeout 0
expect OK cli -h 127.0.0.1 config rewrite
for _ in $(seq 200); do
  grep -q "CONFIG REWRITE executed" "$dir/slotwire.log" && break
  sleep 0.05
done
expect 2 grep -c "WARNING: protected mode will reject clients" "$dir/slotwire.log"

echo "renamed commands, also after a restart"
expect "ERR unknown command 'SET'*" cli -h 10.77.0.1 SET k v
expect "ERR unknown command 'flushall'*" cli -h 10.77.0.1 flushall
expect OK cli -h 10.77.0.1 put k v
expect OK cli -h 10.77.0.1 config rewrite
grep -q '^rename-command FLUSHALL ""' "$dir/slotwire.conf" || fail "CONFIG REWRITE has lost a rename-command"
lab node 1 stop

echo "a redis-server already listens on the loopback port"
lab exec redis-server --port 6379 --bind 127.0.0.1 --save "" --dir "$dir" > "$dir/redis.log" 2>&1 &
redis=$!
for _ in $(seq 200); do
  [ "$(cli -h 127.0.0.1 ping)" = PONG ] && break
  sleep 0.05
done
lab node 1 start
expect v cli -h 10.77.0.1 get k
for _ in $(seq 300); do
  grep -q "bind: can't listen on port 6379 of 127.0.0.1: Address already in use" "$dir/slotwire.log" && break
  sleep 0.1
done
grep -q "bind: can't listen on port 6379 of 127.0.0.1" "$dir/slotwire.log" || fail "no warning of the taken port"
expect PONG cli -h ::1 ping
