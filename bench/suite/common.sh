# Shared by kernel.sh and dpdk.sh.

# suite_run VALKEY REDIS OPTION...: runs suite/main.py in a new network namespace. An empty path selects with_peer's release.
suite_run() {
  local valkey=$1 redis=$2 ns=swbench-$$
  [ -n "$valkey" ] || valkey=$(peer_path valkey-9.1) || die "set VALKEY to the path of valkey-server"
  [ -n "$redis" ] || redis=$(peer_path redis-8.8) || die "set REDIS to the path of redis-server"
  say_peer "$valkey"
  say_peer "$redis"
  loopback_namespace_add "$ns"
  TMPDIR=$work ip netns exec "$ns" /usr/bin/python3 -B -u "$root/bench/suite/main.py" \
    --benchmark "$name" --slotwire "$node_binary" --valkey "$valkey" --redis "$redis" --plot "$build_dir/$name.svg" "${@:3}"
}
