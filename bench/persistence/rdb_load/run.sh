# RDB loading speed in keys per second of CPU time, compared with Redis, on files that Redis saved
# KINDS="zsets lists" selects some of the data types.

keys=$KEYS
port=7399
cli() { timeout 300 redis-cli -p $port "$@"; }
serve() {
  start "$work/redis.log" redis-server --port $port --save "" --appendonly no --enable-debug-command yes --dir "$work"
  for ((i = 0; i < 3000; i++)); do [ "$(cli ping 2> /dev/null)" != PONG ] || return 0; sleep 0.1; done
  die "no reply to PING from redis-server"
}
elapsed() { grep -E '^[0-9]+( [0-9.]+){4}$' "$1" | cut -d' ' -f2 | median; }
lua() { cli eval "for i = 1, ARGV[1] do $1 end" 0 "$2" > /dev/null; }

fill_strings() { cli debug populate "$keys" key 32 > /dev/null; }
fill_expiring() { lua "redis.call('SET', 'key:' .. i, i .. ':0123456789', 'EX', 1000000)" "$keys"; }
fill_hashes() { lua "redis.call('HSET', 'user:' .. i, 'name', 'n' .. i, 'age', i % 90, 'mail', i .. '@example.org')" $((keys / 4)); }
fill_sets() { lua "for m = 1, 20 do redis.call('SADD', 'set:' .. i, 'member:' .. i * m) end" $((keys / 40)); }
fill_zsets() { lua "for m = 1, 20 do redis.call('ZADD', 'zset:' .. i, i * m % 1000, 'member:' .. i * m) end" $((keys / 40)); }
fill_lists() { lua "for m = 1, 20 do redis.call('RPUSH', 'list:' .. i, 'element:' .. i * m) end" $((keys / 40)); }
fill_streams() { lua "for m = 1, 5 do redis.call('XADD', 'stream:' .. i, i .. '-' .. m, 'field', i * m) end" $((keys / 20)); }

printf '\n%-10s %10s %14s %14s %8s %12s %8s\n' "" keys "slotwire /s" "Redis /s" ratio "two threads" "serial"
for kind in $KINDS; do
  rm -f "$work/dump.rdb"
  serve
  "fill_$kind"
  cli save > /dev/null
  stop_last
  # Redis has loaded it when it answers; until then it has done nothing else.
  serve
  theirs=$(cli info cpu | tr -d '\r' | awk -F: '/^used_cpu_(sys|user):/ {s += $2} END {print s}')
  count=$(cli dbsize)
  stop_last
  for ((i = 0; i < 3; i++)); do "$build_dir/bench/rdb-load-bench" "$work/dump.rdb"; done > "$work/ours"
  grep -E '^[0-9]+( [0-9.]+){4}$' "$work/ours" | awk '{print $3}' | median > "$work/ours_s"
  for ((i = 0; i < 3; i++)); do "$build_dir/bench/rdb-load-bench" "$work/dump.rdb" 2; done > "$work/two"
  speedup=$(ratio "$(elapsed "$work/ours")" "$(elapsed "$work/two")")
  serial=$(grep -E '^[0-9]+( [0-9.]+){4}$' "$work/two" | awk '{print 100 * $5 / $3}' | median)
  awk -v serial="$serial" -v kind="$kind" -v n="$count" -v a="$(cat "$work/ours_s")" -v b="$theirs" -v s="$speedup" 'BEGIN {
    printf "%-10s %10d %14d %14d %8.2f %12.2f %7.1f%%\n", kind, n, n / a, n / b, b / a, s, serial}'
done
echo
