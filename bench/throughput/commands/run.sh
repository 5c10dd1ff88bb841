# Throughput per core of commands that the suite lacks, at pipeline depth 16: slotwire and Redis with the same client

# The client is slotwire-loadgen on core 1, the server has core 0. To the node it speaks by virtio-user and vhost, to Redis
# by a TAP device: the kernel's half of a packet's way in is then done on the client's core, which is to Redis's advantage.
# What counts is the time for which the server ran, all its threads together: neither a slow client nor a machine with other
# work changes it much. Each command is measured at both, one after the other, in each round.
keys=$KEYS seconds=$SECONDS_PER_RUN rounds=$ROUNDS only=$ONLY
need_hugepages 256
socket=$work/vhost.sock
ns=swbench-$$
in_ns() { ip netns exec "$ns" "$@"; }

generate() { # NIC NETWORK COMMAND PREFIX...
  need_hugepages 80 # other comparisons may have ended meanwhile, and taken theirs back
  "${@:4}" "$build_dir/bench/slotwire-loadgen" --nic "$1" --ip "$2.2/24" --server "$2.1" --lcores 1-1 --huge \
    --connections 50 --pipeline 16 --seconds "$seconds" --keys "$keys" --command "$3" > "$work/out" 2> "$work/loadgen.err"
}
ask_node() { generate "virtio-user:$socket" 10.99.0 "$1"; }
ask_redis() {
  generate tap:swtap 10.98.0 "$1" in_ns &
  local client=$!
  until in_ns ip addr replace 10.98.0.1/24 dev swtap 2> /dev/null && in_ns ip link set swtap up; do
    kill -0 $client 2> /dev/null || break
    sleep 0.02
  done
  wait $client
}

# rate WHO COMMAND: requests per second of the server's time. With an error among the replies there is no figure.
rate() {
  local before after
  before=$(ran_ns "${pids[$1]}")
  "ask_$1" "$2" || die "$1, $2: $(grep -v 'ended (4)' "$work/loadgen.err" | tail -n 3) $(grep errors "$work/out")"
  after=$(ran_ns "${pids[$1]}")
  awk -v ns=$((after - before)) '$2 == "answered" {printf "%.0f", $3 * 1e9 / ns}' "$work/out"
}

say "Measuring slotwire on vhost and Redis on TAP, $keys keys of each type ..."
declare -A pids
start "$work/node.log" "$node_binary" "$root/configs/bench-virtio.conf" --nic "vhost:$socket" --idle adaptive --dir "$work" \
  --unixsocket "$work/node.sock"
pids[node]=$!
loopback_namespace_add "$ns"
start "$work/redis.log" ip netns exec "$ns" taskset -c 0 redis-server --port 6379 --protected-mode no --save "" \
  --appendonly no --dir "$work" --unixsocket "$work/redis.sock"
pids[redis]=$!
for who in node redis; do
  for ((i = 0; i < 200; i++)); do [ -S "$work/$who.sock" ] && break; sleep 0.05; done
  python3 "$root/bench/throughput/commands/workload.py" data "$keys" | redis-cli -s "$work/$who.sock" --pipe > "$work/fill"
  grep -q 'errors: 0,' "$work/fill" || die "cannot load the data set into $who: $(tail -n 1 "$work/fill" "$work/$who.log")"
done

python3 "$root/bench/throughput/commands/workload.py" list | grep -E -- "$only" > "$work/list" ||
  die "no command matches ONLY='$only'; scripts/bench suite measures the other commands"
status=0
for ((r = 1; r <= rounds; r++)); do
  while read -r family command; do
    node=$(rate node "$command") && redis=$(rate redis "$command") || { status=1; continue; } # it has said why
    printf '%s\t%s\t%s\t%s\n' "$family" "$command" "$node" "$redis" >> "$work/rates"
  done < "$work/list"
done

python3 "$root/bench/throughput/commands/workload.py" table < "$work/rates"
exit $status
