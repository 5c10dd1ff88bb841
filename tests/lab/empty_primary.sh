#!/usr/bin/env bash
# A cluster's only primary is killed and starts at once, without data: it serves nobody, as its replica has it, until it
# is told to. Without a cluster: replicas.sh, "emptied"; with elections: cluster_failover.sh, "restarted".
set -euo pipefail
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs two nodes, and so TAP ports"; exit 77; }
root=$(cd "$(dirname "$0")/../.." && pwd)
export SLOTWIRE_LAB=test-empty-$$
# aof: it had an append-only file, which is gone, too.
[ "${1:-}" != aof ] || export SLOTWIRE_EXTRA="appendonly yes"
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; lab down; exit $code' EXIT
cli() { lab exec timeout 10 redis-cli -h "10.77.0.$1" "${@:2}" 2>&1; }
within() { # SECONDS WANTED COMMAND...: until its output begins so
  local end=$((SECONDS + $1)) wanted=$2 got
  shift 2
  until got=$("$@") && [[ $got == "$wanted"* ]]; do
    [ $SECONDS -lt $end ] || { echo "FAIL: $*: wanted '$wanted', got '$got'"; exit 1; }
    sleep 0.1
  done
  echo "ok   $* -> $wanted"
}

lab up 2 cluster
within 1 OK cli 1 cluster addslotsrange 0 16383
within 1 OK cli 1 cluster meet 10.77.0.2 6379
within 20 OK cli 2 cluster replicate "$(cli 1 cluster myid)"
within 20 OK cli 1 set key value
within 30 1 cli 2 dbsize

# Its last key was deleted: a file that says so is not lost data.
within 1 1 cli 1 del key
within 30 0 cli 2 dbsize
within 1 OK cli 1 config set save "3600 1"
lab node 1 stop
lab node 1 start
within 20 OK cli 1 set key value
within 30 1 cli 2 dbsize

# But the file is older than the key that came then.
if [ "${1:-}" != aof ]; then
  lab node 1 kill
  lab node 1 start &
  within 60 LOADING cli 1 get key
  sleep 3
  within 1 LOADING cli 1 get key
  within 1 1 cli 2 dbsize
  lab node 1 kill
  wait $! || true # it has never served
fi

lab node 1 kill
rm -rf "/tmp/slotwire-$SLOTWIRE_LAB/node-1/"{appendonlydir,dump.rdb}
lab node 1 start & # returns when the node serves
within 60 LOADING cli 1 get key
sleep 3
within 1 LOADING cli 1 get key
within 1 1 cli 2 dbsize
within 1 OK cli 1 config set empty-primary-restart serve
within 20 0 cli 1 dbsize
wait $!
