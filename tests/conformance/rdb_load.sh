#!/usr/bin/env bash
# Files that redis-server 7.0 saves are loaded at start, to the same DEBUG DIGEST: all types and encodings, compressed
# or not; what clients hear meanwhile; and a damaged file, with which the node does not start and which it leaves alone.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
here=$root/tests/conformance
export SLOTWIRE_LAB=test-rdb-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB/node-1
lab() { "$root/scripts/lab" "$@"; }
trap 'code=$?; [ $code = 0 ] || tail -n 20 "$dir/slotwire.log"; lab down; exit $code' EXIT
ours() { lab exec timeout 20 redis-cli -h 10.77.0.1 "$@"; }
theirs() { lab exec timeout 20 redis-cli -p 7400 "$@"; }
same_data() {
  lab exec python3 -c 'import sys
from tests.conformance import oracle
from tests.lib import resp
sys.exit(not oracle.same_data(resp.Client("10.77.0.1"), resp.Client("127.0.0.1", 7400)))'
}
fail() { echo "FAIL: $*"; exit 1; }

lab up 1 standalone > /dev/null
lab exec redis-server --port 7400 --save "" --enable-debug-command yes --enable-protected-configs yes --dir "$dir" \
  --dbfilename dump.rdb --logfile "" > /dev/null 2>&1 &
for ((i = 0; i < 100; i++)); do [ "$(theirs ping 2> /dev/null)" != PONG ] || break; sleep 0.05; done

limits=(hash-max-listpack-entries set-max-intset-entries zset-max-listpack-entries list-max-listpack-size
  stream-node-max-entries)
rounds=4 seed=${SEED:-${SLOTWIRE_SEED:-$RANDOM}}
[ -z "${SLOTWIRE_LONG:-}" ] || rounds=40
echo "seed $seed"
for ((round = 0; round < rounds; round++)); do
  # The same on both sides: -0, as a score, becomes 0 in a listpack; so they both load the file.
  [ $((round % 4)) != 1 ] || for name in "${limits[@]}"; do
    theirs config set "$name" 3 > /dev/null
    echo "$name 3" >> "$dir/slotwire.conf"
  done
  [ $((round % 4)) != 2 ] || theirs config set rdbcompression no maxmemory-policy allkeys-lfu > /dev/null
  [ $((round % 4)) != 3 ] || theirs config set rdbcompression yes maxmemory-policy allkeys-lru > /dev/null
  theirs flushall > /dev/null
  lab exec timeout 100 python3 "$here/rdb_fill.py" 7400 $((seed + round)) 6000
  lab node 1 stop
  theirs debug reload > /dev/null
  lab node 1 start
  want=$(theirs debug digest) got=$(ours debug digest)
  [ "$want" = "$got" ] || same_data || fail "round $round: $(theirs dbsize) keys with digest $want became $(ours dbsize) with $got"
  [ "$(theirs dbsize)" = "$(ours dbsize)" ] || fail "round $round: $(theirs dbsize) keys became $(ours dbsize)"
  echo "ok   $(ours dbsize) keys, $(stat -c %s "$dir/dump.rdb") bytes, digest $got"
done

echo "while it loads"
lab node 1 stop
printf 'key-load-delay 20000\nsave 3600 1\n' >> "$dir/slotwire.conf"
before=$(sha1sum "$dir/dump.rdb")
lab node 1 start > /dev/null 2>&1 &
start=$!
for ((i = 0; i < 100; i++)); do said=$(ours get k 2> /dev/null) || true; [[ $said != LOADING* ]] || break; sleep 0.05; done
[ "$said" = "LOADING Redis is loading the dataset in memory" ] || fail "a client heard '$said'"
[[ $(ours ping) = LOADING* ]] && [ "$(ours echo x)" = x ] || fail "PING or ECHO is not answered as Redis does"
ours info persistence | grep -q '^loading:1' || fail "INFO does not say that it loads"
ours info persistence | grep -q "^loading_total_bytes:$(stat -c %s "$dir/dump.rdb")" || fail "INFO does not know the size"
pid=$(lab node 1 pid)
kill -TERM "$pid" # it ends at once, and the start with it
wait $start && fail "it did not end while it loaded"
[ "$before" = "$(sha1sum "$dir/dump.rdb")" ] || fail "it saved nothing over its data"
sed -i '/key-load-delay/d;/^save/d' "$dir/slotwire.conf"

echo "a damaged file"
# The order of the keys is random, so a constant could be the byte that is already there.
middle=$(($(stat -c %s "$dir/dump.rdb") / 2))
byte=$(od -An -tu1 -j $middle -N 1 "$dir/dump.rdb")
printf %b "\\x$(printf %02x $((byte ^ 0x55)))" | dd of="$dir/dump.rdb" bs=1 seek=$middle conv=notrunc 2> /dev/null
before=$(sha1sum "$dir/dump.rdb")
lab exec timeout 30 "${SLOTWIRE_BINARY:-${SLOTWIRE_BUILD:-$root/build}/main/slotwire}" "$dir/slotwire.conf" > /dev/null && fail "it started"
[ "$before" = "$(sha1sum "$dir/dump.rdb")" ] || fail "the file was changed"
grep -q 'Fatal error loading the DB: dump.rdb, at byte' "$dir/slotwire.log" || fail "the log does not say why"
rm "$dir/dump.rdb"
lab node 1 start
[ "$(ours dbsize)" = 0 ] || fail "without a file it is not empty"

echo "in a cluster: slots that nobody has are taken over with their keys"
lab down
lab up 1 cluster > /dev/null
lab node 1 stop
cp "$root/dataplane/persistence/testing/rdb_file_fuzz_seeds/all" "$dir/dump.rdb"
lab node 1 start
slot=$(ours cluster keyslot s:int)
ours cluster nodes | grep -qE "connected( [0-9-]+)* $slot( |$)" || fail "slot $slot is not its own: $(ours cluster nodes)"
[ "$(ours cluster countkeysinslot "$slot")" = 1 ] || fail "the key of slot $slot is gone"
