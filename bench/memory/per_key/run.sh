# Resident memory per key, compared with Redis and Valkey: overhead of strings; small hashes, lists, sets and sorted sets
#
# KINDS lists the rows. A kind is "sessions", or a type (string, hash, list, set, zset) with options: TYPE-8-int-ttl.
#   a number  elements per key (default 5)
#   int       the elements are 6-digit integers (default: strings of 16 bytes)
#   long      the elements have 100 bytes
#   ttl       each key gets a TTL
#   fieldttl  each field of a hash gets a TTL; a peer without HEXPIRE, such as Redis 7.0, is skipped
#   grown     each element is added by a command of its own
# "sessions" are hashes of 8 fields of 24 bytes with a TTL, written in two steps and replaced three times by new keys.
# KINDS=all selects hashes, sets and sorted sets of 2, 8 and 50 strings or integers, with and without a TTL.
# KEYS is the number of string keys, which have 32-byte values. The other rows have a fraction of it. Keys have 10 bytes.
# VALKEY is the path of valkey-server, or "no" to skip it; by default it is taken from PATH or installed with micromamba.
# REDIS=no skips Redis.

keys=$KEYS valkey=$VALKEY redis=$REDIS
kinds=$KINDS
[ "$kinds" != all ] || kinds=$(echo {hash,set,zset}-{2,8,50}{,-int}{,-ttl})

count_of() {
  case $1 in
    string*) echo "$keys" ;;
    sessions | *-long* | *-[0-9][0-9]*) echo $((keys / 50)) ;;
    *) echo $((keys / 5)) ;;
  esac
}

# measure KIND PID CLIENT...: fills the server and sets bytes to its growth per key.
measure() {
  local kind=$1 pid=$2 count before own=0
  count=$(count_of "$kind") before=$(rss "$pid")
  [[ $kind != string* ]] || own=42
  "${@:3}" --pipe < "$work/requests" > /dev/null
  [ "$("${@:3}" dbsize)" = "$count" ] || die "the server did not store all keys of '$kind'"
  bytes=$(awk -v a="$before" -v b="$(rss "$pid")" -v n="$count" -v own="$own" 'BEGIN {printf "%.1f", (b - a) / n - own}')
}

measure_node() {
  lab up 1 bench > /dev/null
  measure "$1" "$(lab node 1 pid)" lab exec redis-cli -h 10.77.0.1
  lab down
}

# measure_peer KIND PROGRAM
measure_peer() {
  bytes=-
  [ "$2" != no ] || return 0
  start "$work/peer.log" "$2" --bind 127.0.0.1 --port 7399 --save "" --appendonly no --dir "$work"
  wait_ping 127.0.0.1 7399
  if [[ $1 != *-fieldttl* ]] || redis-cli -p 7399 command info hexpire | grep hexpire > /dev/null; then
    measure "$1" "${started[-1]}" redis-cli -p 7399
  fi
  kill -KILL "${started[-1]}"
  stop_last
}

find_valkey
[ "$redis" = no ] || say_peer "$redis"
row() { printf '%-24s %10s %10s %8s %10s %8s\n' "$@"; }
say ""
row "resident bytes per key" slotwire Redis ratio Valkey ratio
for kind in $kinds; do
  python3 "$root/bench/memory/per_key/requests.py" "$kind" "$(count_of "$kind")" > "$work/requests"
  measure_node "$kind"
  node=$bytes columns=()
  figure "node_$kind" "$node" bytes/key >> "$work/figures"
  for peer in "redis ratio $redis" "valkey valkey_ratio $valkey"; do
    read -r label ratio_label program <<< "$peer"
    measure_peer "$kind" "$program"
    [ "$bytes" != - ] || { columns+=(- -); continue; }
    columns+=("$bytes" "$(ratio "$node" "$bytes")")
    {
      figure "${label}_$kind" "$bytes" bytes/key
      figure "${ratio_label}_$kind" "${columns[-1]}" x
    } >> "$work/figures"
  done
  row "$kind" "$node" "${columns[@]}"
done
say ""
cat "$work/figures"
