#!/usr/bin/env bash
# Files that are no nodes.conf of this node, and one that another process uses: a node does not start from any of them,
# says why, and leaves the file as it is (tests of the parser have many more).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ -z "${BAD_NODES_INSIDE:-}" ]; then
  export BAD_NODES_INSIDE=1
  exec "$here/../lib/with_lab" 1 cluster "$0"
fi

lab() { "$here/../../scripts/lab" "$@"; }
fail() { echo "bad_nodes_conf: $*"; exit 1; }
file=$LAB_DIR/node-1/nodes.conf
me=$(redis-cli -h 10.77.0.1 cluster myid)
other=$(printf 'b%.0s' {1..40}) shard=$(printf 'c%.0s' {1..40})
mine="$me 10.77.0.1:6379@16379 myself,master - 0 0 1 connected"
theirs="$other 10.77.0.2:6379@16379 master - 0 0 2 connected"
vars="vars currentEpoch 2 lastVoteEpoch 0"

# refused REASON: the file as it is now.
refused() {
  cp "$file" "$LAB_DIR/before"
  ! lab node 1 start > "$LAB_DIR/said" 2>&1 || fail "it starts, although $1"
  grep -qF -- "$1" "$LAB_DIR/said" || { cat "$LAB_DIR/said"; fail "no word of it: $1"; }
  ! grep -iE "remove|delete" "$LAB_DIR/said" || fail "it advises to give the node's name up"
  cmp "$file" "$LAB_DIR/before" || fail "the file was changed: $1"
  echo "ok   $1"
}
# with REASON LINE...: a file of these lines.
with() { local reason=$1; shift; printf '%s\n' "$@" > "$file"; refused "$reason"; }

lab node 1 stop
cp "$file" "$LAB_DIR/own"
with "more than one node has the flag myself" "$mine" "${theirs/ master/ myself,master}" "$vars"
with "invalid slot number" "$mine -1" "$vars"
with "invalid slot number" "$mine 16384" "$vars"
with "the end of a slot range is not greater than its start" "$mine 7-5" "$vars"
with "slot 5 is assigned twice" "$mine 0-5" "$theirs 5-9" "$vars"
with "expected a node id of 40 characters" "${mine:1}" "$vars"
with "the file ends without vars" "$mine"
with "the vars line lacks currentEpoch or lastVoteEpoch" "$mine" "vars currentEpoch 2"
with "invalid epoch" "$mine" "${vars/ 2/ 9223372036854775808}"
head -c -20 "$LAB_DIR/own" > "$file"
refused "the file ends in the middle of the line"

cp "$LAB_DIR/own" "$file"
exec 5< "$file"
flock -n 5 || fail "the file is locked by nobody's"
refused "is in use by another node"
exec 5<&-
# As scripts do for pods, which come back with another address.
sed -i '/myself/ s/10\.77\.0\.1/10.99.123.45/' "$file"
grep -q '10\.99\.123\.45' "$file" || fail "nothing was edited"
lab node 1 start
[ "$(redis-cli -h 10.77.0.1 cluster myid)" = "$me" ] || fail "it has another id"
redis-cli -h 10.77.0.1 cluster nodes | grep -q "^$me 10\.77\.0\.1:6379@" || fail "it believes the file about its address"
echo "ok   from its own file it starts, with another address in it"

# As Valkey 8 leaves it: a name in other letters, and a shard id that is not our primary's yet.
lab node 1 stop
printf '%s\n' "$me 10.77.0.1:6379@16379,,nodename=büro-1,shard-id=$shard myself,slave $other 0 0 2 connected" \
  "$other 10.77.0.2:6379@16379,,shard-id=$other master - 0 0 2 connected 0-16383" "$vars" > "$file"
lab node 1 start
[ "$(redis-cli -h 10.77.0.1 cluster myid)" = "$me" ] || fail "it has another id, by Valkey's file"
[ "$(redis-cli -h 10.77.0.1 cluster myshardid)" = "$other" ] || fail "its shard is not its primary's"
echo "ok   from Valkey's file it starts, in its primary's shard"
