#!/usr/bin/env bash
# Files that outlive the node: kill -9 in the middle of saving leaves the old file or the new one, never a torn one;
# SHUTDOWN and SIGTERM save where save points are set, SHUTDOWN NOSAVE does not.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ -z "${SAVE_INSIDE:-}" ]; then
  rounds=3
  [ -z "${SLOTWIRE_LONG:-}" ] || rounds=200
  export SLOTWIRE_EXTRA="lcores 2" SAVE_INSIDE=$rounds
  exec "$here/../lib/with_lab" 1 standalone "$0"
fi

lab() { "$here/../../scripts/lab" "$@"; }
ask() { timeout 30 redis-cli -h 10.77.0.1 "$@"; }
fail() { echo "save: $*"; exit 1; }
file=$LAB_DIR/node-1/dump.rdb
keys_in_file() {
  redis-check-rdb "$file" > "$LAB_DIR/check" || { tail -5 "$LAB_DIR/check"; fail "a torn file"; }
  sed -n 's/^\[info\] \([0-9]*\) keys read/\1/p' "$LAB_DIR/check"
}
# What the file has is there again.
restart() {
  lab node 1 start
  for ((wait = 0; wait < 200; wait++)); do
    size=$(ask dbsize) && [[ $size =~ ^[0-9]+$ ]] && break
    sleep 0.05
  done
  [ "$size" = "$1" ] || fail "$size keys after a start from a file with $1"
  ask flushall > /dev/null
  rm -f "$file"
}

# Both files are known by the number of their keys.
old=0 cut=0
for ((round = 1; round <= SAVE_INSIDE; round++)); do
  ask config set rdbcompression no > /dev/null
  ask debug populate 200000 key 500 > /dev/null
  begun_us=${EPOCHREALTIME/[.,]/}
  ask save | grep -qx OK || fail "SAVE"
  took_us=$((${EPOCHREALTIME/[.,]/} - begun_us))
  [ "$(keys_in_file)" = 200000 ] || fail "$(keys_in_file) keys after SAVE"
  ask set one more > /dev/null
  node=$(lab node 1 pid)
  ask bgsave | grep -q started || fail "BGSAVE"
  sleep "$((took_us * (RANDOM % 150) / 100))e-6"
  kill -KILL "$node"
  lab node 1 kill
  found=$(keys_in_file)
  case $found in
    200000) old=$((old + 1)) ;;
    200001) cut=$((cut + 1)) ;;
    *) fail "$found keys after kill -9" ;;
  esac
  restart "$found"
done
echo "killed $SAVE_INSIDE times: the old file $old times, the new one $cut times"

ask set a 1 > /dev/null
ask config set save "3600 1" > /dev/null
lab node 1 stop
[ "$(keys_in_file)" = 1 ] || fail "SIGTERM has not saved"
grep -m 1 -oE 'Received SIGTERM|Saving the final RDB' "$LAB_DIR/node-1/slotwire.log" | grep -q Received ||
  fail "the log tells of the last save before the signal"
restart 1
ask mset a 1 b 2 > /dev/null
ask shutdown save || true
for ((wait = 0; wait < 100; wait++)); do [ -f "$file" ] && break; sleep 0.05; done
[ "$(keys_in_file)" = 2 ] || fail "SHUTDOWN SAVE has not saved"
while [ -n "$(lab node 1 pid)" ]; do sleep 0.05; done
restart 2
ask set a 1 > /dev/null
ask config set save "3600 1" > /dev/null
ask shutdown nosave || true
while [ -n "$(lab node 1 pid)" ]; do sleep 0.05; done
[ ! -f "$file" ] || fail "SHUTDOWN NOSAVE has saved"
lab node 1 start
