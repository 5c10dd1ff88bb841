# Snapshot speed in keys per second of CPU time, compared with SAVE in Redis, and the length of its time slices

keys=$KEYS
port=7399
cli() { timeout 300 redis-cli -p $port "$@"; }
cpu() { cli info cpu | tr -d '\r' | awk -F: '/^used_cpu_(sys|user):/ {s += $2} END {print s}'; }

start "$work/redis.log" redis-server --port $port --save "" --appendonly no --enable-debug-command yes --dir "$work"
for ((i = 0; i < 100; i++)); do [ "$(cli ping 2> /dev/null)" != PONG ] || break; sleep 0.1; done

printf '\n%-12s %10s %14s %14s %8s %30s\n' "value bytes" keys "slotwire /s" "Redis /s" ratio "time slice us: p50 p99 p99.9"
for size in 16 100 1000; do
  cli flushall > /dev/null
  cli debug populate "$keys" key $size > /dev/null
  before=$(cpu)
  cli save > /dev/null
  theirs=$(echo "$(cpu) $before" | awk '{print $1 - $2}')
  read -r _ _ ours half most nearly < <("$build_dir/bench/snapshot-bench" "$keys" $size)
  awk -v size=$size -v n="$keys" -v a="$ours" -v b="$theirs" -v p="$half $most $nearly" 'BEGIN {
    printf "%-12d %10d %14d %14d %8.2f %30s\n", size, n, n / a, n / b, b / a, p}'
done
echo
