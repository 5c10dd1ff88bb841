# Shared by kernel.sh and dpdk.sh.

# suite_run VALKEY REDIS OPTION...: runs suite/main.py in a new network namespace. An empty path selects the pinned release.
suite_run() {
  local valkey=$1 redis=$2 ns=swbench-$$
  [ -n "$valkey" ] || valkey=$(pinned_peer valkey-9.1) || die "set VALKEY to the path of valkey-server: $valkey"
  [ -n "$redis" ] || redis=$(pinned_peer redis-8.8) || die "set REDIS to the path of redis-server: $redis"
  loopback_namespace_add "$ns"
  TMPDIR=$work ip netns exec "$ns" /usr/bin/python3 -B -u "$root/bench/suite/main.py" \
    --benchmark "$name" --slotwire "$node_binary" --valkey "$valkey" --redis "$redis" --plot "$build_dir/$name.svg" "${@:3}"
}

pinned_peer() { "$root/tests/lib/with_peer" "$1" sh -c 'command -v redis-server'; }
