#!/usr/bin/env bash
# Resident memory per key, compared with Redis: overhead of strings; small hashes, lists, sets and sorted sets
. "$root/bench/lib.sh"

# 5 million strings of 32 bytes under keys of 10; a million keys of each other type, with 5 elements of 16 bytes.
keys=${KEYS:-5000000}
kinds=${KINDS:-string hash list set zset}
export SLOTWIRE_LAB=bench-memory
lab() { "$root/scripts/lab" "$@"; }
trap 'lab down; bench_end' EXIT

rss() { awk '/^VmRSS/ {print $2 * 1024}' "/proc/$1/status"; }
count_of() { if [ "$1" = string ]; then echo "$keys"; else echo $((keys / 5)); fi; }
# fill KIND PREFIX...: by redis-cli --pipe.
fill() {
  python3 - "$1" "$(count_of "$1")" <<'P' | "${@:2}" --pipe > /dev/null
import sys
kind, count = sys.argv[1], int(sys.argv[2])
elements = [b"element%09d" % i for i in range(5)]
command, rest = {
    "string": (b"SET", [b"%032d" % 7]),
    "hash": (b"HSET", [w for i, e in enumerate(elements) for w in (b"field%d" % i, e)]),
    "list": (b"RPUSH", elements),
    "set": (b"SADD", elements),
    "zset": (b"ZADD", [w for i, e in enumerate(elements) for w in (b"%d" % i, e)]),
}[kind]
word = lambda w: b"$%d\r\n%s\r\n" % (len(w), w)
head, tail = b"*%d\r\n%s$10\r\n" % (2 + len(rest), word(command)), b"\r\n" + b"".join(map(word, rest))
for start in range(0, count, 10000):
    sys.stdout.buffer.write(b"".join(b"%s%010d%s" % (head, i, tail) for i in range(start, min(start + 10000, count))))
P
}
# per_key KIND BEFORE AFTER
per_key() {
  local own=0
  [ "$1" != string ] || own=42
  awk -v a="$2" -v b="$3" -v n="$(count_of "$1")" -v own="$own" 'BEGIN {printf "%.1f", (b - a) / n - own}'
}

measure_node() {
  lab up 1 bench > /dev/null
  local pid before
  pid=$(lab node 1 pid)
  before=$(rss "$pid")
  fill "$1" lab exec redis-cli -h 10.77.0.1
  [ "$(lab exec redis-cli -h 10.77.0.1 dbsize)" = "$(count_of "$1")" ] || die "slotwire did not store all keys"
  node=$(per_key "$1" "$before" "$(rss "$pid")")
  lab down
}

measure_redis() {
  start "$work/redis.log" redis-server --port 7399 --save "" --appendonly no --dir "$work"
  wait_ping 127.0.0.1 7399
  local before
  before=$(rss "${started[-1]}")
  fill "$1" redis-cli -p 7399
  [ "$(redis-cli -p 7399 dbsize)" = "$(count_of "$1")" ] || die "Redis did not store all keys"
  redis=$(per_key "$1" "$before" "$(rss "${started[-1]}")")
  stop_last
}

printf '\n%-34s %10s %10s %8s\n' "resident bytes per key" "slotwire" "Redis" "ratio"
for kind in $kinds; do
  measure_node "$kind"
  measure_redis "$kind"
  printf '%-34s %10s %10s %8s\n' "$kind" "$node" "$redis" "$(ratio "$node" "$redis")"
  {
    figure "node_$kind" "$node" bytes/key
    figure "redis_$kind" "$redis" bytes/key
    figure "ratio_$kind" "$(ratio "$node" "$redis")" x
  } >> "$work/figures"
done
say ""
cat "$work/figures"
