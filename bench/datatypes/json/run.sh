# JSON documents: memory, CPU time per command and PING latency, next to strings and valkey-json
# VALKEY_JSON is the path of valkey-json's libjson.so. Without it, only slotwire is measured.

valkey=$VALKEY module=$VALKEY_JSON
[ -z "$module" ] || find_valkey
ns=swbench-$$
loopback_namespace_add "$ns"

# vhost_cost COMMAND: the node's CPU time for one request, in ns.
vhost_cost() {
  local before
  before=$(ran_ns "${started[-1]}")
  "$build_dir/bench/slotwire-loadgen" --nic "virtio-user:$work/vhost.sock" --ip 10.99.0.2/24 --server 10.99.0.1 --lcores 1-1 \
    --huge --connections 50 --pipeline 16 --seconds 1 --keys 20000 --command "$1" > "$work/out" 2> "$work/errors" ||
    die "the load generator has failed: $(tail -n 3 "$work/errors")"
  awk -v ns=$(($(ran_ns "${started[-1]}") - before)) '$2 == "answered" {printf "%.0f", ns / $3}' "$work/out"
}

# Without the kernel's share in each request, the commands themselves weigh more.
vhost() {
  local text get whole dollar
  text=$(python3 -c 'from bench.datatypes.json import measure; print(measure.document(1024))')
  need_hugepages 336
  start "$work/node.log" "$node_binary" "$root/configs/bench-virtio.conf" --nic "vhost:$work/vhost.sock" --idle adaptive \
    --dir "$work" --unixsocket "$work/node.sock"
  for ((i = 0; i < 200; i++)); do [ -S "$work/node.sock" ] && break; sleep 0.05; done
  redis-cli -e -s "$work/node.sock" EVAL "for i = 1000000, 1019999 do redis.call('SET', 'str:' .. i, ARGV[1])
    redis.call('JSON.SET', 'doc:' .. i, '.', ARGV[1]) end" 0 "$text" > /dev/null
  for ((r = 0; r < ROUNDS; r++)); do
    get=$(vhost_cost 'GET str:#')
    whole=$(vhost_cost 'JSON.GET doc:#')
    dollar=$(vhost_cost 'JSON.GET doc:# $')
    echo "$get $(ratio "$whole" "$get") $(ratio "$dollar" "$get")"
  done > "$work/rounds"
  redis-cli -s "$work/node.sock" INFO stats | grep -q '^keyspace_misses:0' || die "the load generator has read missing keys"
  figure vhost_string_get "$(cut -d' ' -f1 "$work/rounds" | median)" ns
  figure vhost_get_to_string_get "$(cut -d' ' -f2 "$work/rounds" | median)" ratio
  figure vhost_get_dollar_to_string_get "$(cut -d' ' -f3 "$work/rounds" | median)" ratio
  stop_last
}

for part in $PARTS; do
  [ "$part" != vhost ] || { vhost; continue; }
  ip netns exec "$ns" taskset -c 1 python3 "$root/bench/datatypes/json/measure.py" "$part" \
    --node "$node_binary" --valkey "$valkey" --module "$module" --documents "$DOCUMENTS" \
    --megabytes "$MEGABYTES" --rounds "$ROUNDS"
done
