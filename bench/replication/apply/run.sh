# Applying a recorded stream with one lcore and with two, its serial CPU time, and Valkey's AOF replay
#
# The stream is replayed as an AOF, through the code that applies a primary's stream, so that no sender takes a CPU.
# "2 nodes" is the speedup that the machine allows: two nodes with one lcore each replay the stream at the same time.
# For set, a second table has a replica that receives it over TAP, from a sender that shares the two CPUs.
# KINDS: set (1 million keys, mostly overwritten), insert (new keys), hset, multi (transactions of two SETs in different
# slots), setbit (1,000 bitmaps of 125 KB), flushdb (after every nine SETs). VALKEY is the path of valkey-server, or "no".

commands=$COMMANDS runs=$RUNS valkey=$VALKEY
cli() { lab exec redis-cli -h 10.77.0.1 "$@" | tr -d '\r'; }
[ "$valkey" = no ] || find_valkey
loaded_s() { sed -nE 's/.*DB loaded from append only file: ([0-9.]+) seconds.*/\1/p' | tail -n 1; }

# The serial nanoseconds per command that was applied in a batch.
serial_ns() {
  cli info everything | awk -F: '/^apply_serial_cycles:/ {cycles = $2} /^apply_batch_commands:/ {n = $2} /^tsc_hz:/ {hz = $2}
    END {print (n > 0 ? cycles / hz * 1e9 / n : 0)}'
}

# Prints the seconds and serial_ns. DEBUG LOADAOF loads the file as a start does, but no client polls the node meanwhile.
ours() { # lcores
  SLOTWIRE_EXTRA="lcores $1;appendonly yes;appendfsync no;auto-aof-rewrite-percentage 0" lab up 1 > /dev/null
  cat "$work/stream" >> "$(echo "$(lab node 1 dir)"/appendonlydir/*.incr.aof)"
  cli debug loadaof > /dev/null
  [ "$(cli get end)" = reached ] || die "slotwire has not applied the stream"
  echo "$(lab node 1 log | loaded_s) $(serial_ns)"
  lab down > /dev/null
}

# Prints the mean seconds of two nodes, which the lab puts on different CPUs.
apart() {
  local i loads=()
  SLOTWIRE_EXTRA="appendonly yes;appendfsync no;auto-aof-rewrite-percentage 0" lab up 2 > /dev/null
  for i in 1 2; do cat "$work/stream" >> "$(echo "$(lab node $i dir)"/appendonlydir/*.incr.aof)"; done
  for i in 1 2; do
    lab exec redis-cli -h 10.77.0.$i debug loadaof > /dev/null &
    loads+=($!)
  done
  wait "${loads[@]}"
  for i in 1 2; do lab node $i log | loaded_s; done | awk '{sum += $1} END {print sum / 2}'
  lab down > /dev/null
}

replica() { # lcores
  local seconds p50 p99
  SLOTWIRE_EXTRA="lcores $1" lab up 1 > /dev/null
  read -r seconds p50 p99 < <(lab exec python3 "$root/bench/replication/apply/primary.py" "$work/stream" read)
  printf '%-8s %8.3fs %10.1f %9d us %9d us\n' "$1" "$seconds" "$(serial_ns)" "$p50" "$p99"
  lab down > /dev/null
}

# The part of serial_ns that any program needs to read the file.
read_ns() { # commands
  local start=$EPOCHREALTIME
  dd if="$work/stream" of=/dev/null bs=64K status=none
  awk -v a="$start" -v b="$EPOCHREALTIME" -v n="$1" 'BEGIN {print (b - a) * 1e9 / n}'
}

theirs() {
  mkdir -p "$work/appendonlydir"
  ln -f "$work/stream" "$work/appendonlydir/appendonly.aof.1.incr.aof"
  echo "file appendonly.aof.1.incr.aof seq 1 type i" > "$work/appendonlydir/appendonly.aof.manifest"
  start "$work/valkey.log" "$valkey" --port 0 --unixsocket "$work/valkey.sock" --dir "$work" --save "" \
    --appendonly yes --auto-aof-rewrite-percentage 0
  until grep -q 'Ready to accept' "$work/valkey.log"; do
    kill -0 "${started[-1]}" || die "Valkey has not loaded the stream: $(tail -n 1 "$work/valkey.log")"
    sleep 0.5
  done
  stop_last
  loaded_s < "$work/valkey.log"
}

printf '\n%-8s %9s %9s %9s %8s %8s %10s %8s %9s %14s\n' "" commands "1 lcore" "2 lcores" speedup "2 nodes" "serial ns" \
  "read ns" Valkey "Valkey/1 lcore"
for kind in $KINDS; do
  wanted=$commands
  [ "$kind" != setbit ] || wanted=$((commands / 5))
  [ "$kind" != flushdb ] || wanted=$((commands / 25))
  rm -f "$work/stream" "$work"/times-*
  count=$(python3 "$root/bench/replication/apply/stream.py" "$kind" "$wanted" 2>&1 > "$work/stream")
  for ((run = 0; run < runs; run++)); do
    ours 1 >> "$work/times-1"
    ours 2 >> "$work/times-2"
    apart >> "$work/times-apart"
    if [ "$valkey" = no ]; then echo 0; else theirs; fi >> "$work/times-valkey"
  done
  one=$(cut -d' ' -f1 "$work/times-1" | median) two=$(cut -d' ' -f1 "$work/times-2" | median)
  serial=$(cut -d' ' -f2 "$work/times-2" | median) peer=$(median < "$work/times-valkey")
  limit=$(ratio "$one" "$(median < "$work/times-apart" | awk '{print $1 / 2}')")
  printf '%-8s %9d %8.3fs %8.3fs %8s %8s %10.1f %8.1f %8.3fs %14s\n' "$kind" "$count" "$one" "$two" "$(ratio "$one" "$two")" \
    "$limit" "$serial" "$(read_ns "$count")" "$peer" "$(ratio "$peer" "$one")"
  {
    figure "${kind}_speedup" "$(ratio "$one" "$two")" x
    figure "${kind}_two_nodes" "$limit" x
    figure "${kind}_serial" "$(printf '%.1f' "$serial")" ns
    [ "$valkey" = no ] || figure "${kind}_against_valkey" "$(ratio "$peer" "$one")" x
  } >> "$work/figures"
  [ "$kind" != set ] || { replica 1; replica 2; } > "$work/replica"
done
if [ -f "$work/replica" ]; then
  printf '\n%-8s %9s %10s %12s %12s\n' lcores replica "serial ns" "GET p50" "GET p99"
  cat "$work/replica"
fi
echo
cat "$work/figures"
