# Open-loop latency of GET, SET and PING at fixed request rates, over virtio-user and vhost; writes a plot
# Latency counts from each request's scheduled send time, which avoids coordinated omission. LOADS are fractions of
# the maximum GET throughput, which is measured first.

# The result is the median of many short rounds, because a hypervisor's pauses would dominate a long one.
rounds=$ROUNDS seconds=$SECONDS_PER_RUN parts=$LOADS connections=$CONNECTIONS plot=$LATENCY_PLOT
need_hugepages 1024
socket=$work/vhost.sock

# generate OPTION...: takes one sample.
generate() {
  "$build_dir/bench/slotwire-loadgen" --nic "virtio-user:$socket" --ip 10.99.0.2/24 --server 10.99.0.1 --lcores 1-1 --huge \
    --connections "$connections" --seconds "$seconds" "$@" 2> "$work/generator.log" ||
    { cat "$work/generator.log" "$work/node.log" >&2; die "the load generator failed"; }
}

start "$work/node.log" "$node_binary" "$root/configs/bench-virtio.conf" --nic "vhost:$socket" --dir "$work"
for ((i = 0; i < 200; i++)); do [ -S "$socket" ] && break; sleep 0.05; done
generate --fill > /dev/null
max_rate=$(for _ in 1 2 3; do generate --warmup 0.05; done | awk '$2 == "requests" {print $3}' | median)
rates=$(for part in $parts; do awk -v m="$max_rate" -v p="$part" 'BEGIN {printf "%.0f ", m * p}'; done)
say "Maximum throughput: $(awk -v m="$max_rate" 'BEGIN {printf "%.2f", m / 1e6}') million GETs per second. Running $rounds rounds ..."
for ((round = 0; round < rounds; round++)); do
  for command in get set ping; do
    for rate in $rates; do
      printf '%s ' "$command"
      generate --command "$command" --rate "$rate" --warmup 0.05 --seed "$round" --json -
    done
  done
done > "$work/lines"
python3 "$root/bench/latency/open_loop/report.py" "$max_rate" "$plot" < "$work/lines"
say "plot: $plot"
