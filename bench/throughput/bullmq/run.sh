# BullMQ's jobs per second of the server's user time, next to Valkey and Redis
#
# One Node.js process adds and completes JOBS jobs in each round. All servers use kernel sockets, and share one CPU with
# the client under SCHED_BATCH, so that they get full batches and slotwire rarely polls. Needs npm and micromamba.
# PREFIX is the prefix of the queue's keys. AGAINST is a second slotwire binary.
# shellcheck source=tests/interop/packages.sh
. "$root/tests/interop/packages.sh"

jobs=$JOBS rounds=$ROUNDS against=$AGAINST
valkey=$(peer_path valkey-9.1) && redis=$(peer_path redis-8.8) || exit
servers=("$(peer_label "$valkey")" "$(peer_label "$redis")" slotwire ${against:+against})
ns=swbench-$$
inside=(ip netns exec "$ns" taskset -c 0 chrt -b 0)
declare -A pid rate

server_start() { # SERVER PORT
  local dir=$work/$1 binary=$node_binary nic='nic kernel'
  case $1 in
    against) binary=$against ;;
    "${servers[0]}") nic='' binary=$valkey ;;
    "${servers[1]}") nic='' binary=$redis ;;
  esac
  mkdir "$dir"
  printf '%s\n' "dir $dir" 'save ""' 'bind 127.0.0.1' "port $2" "$nic" > "$dir/conf"
  start "$dir/log" "${inside[@]}" "$binary" "$dir/conf"
  pid[$1]=$!
  wait_ping 127.0.0.1 "$2" "${inside[@]}"
}

user_ticks() { cut -d' ' -f14 "/proc/${pid[$1]}/stat"; }

loopback_namespace_add "$ns"
cp "$root/bench/throughput/bullmq/jobs.mjs" "$work"
ln -s "$(realpath "$NODE_MODULES/node_modules")" "$work"
for i in "${!servers[@]}"; do server_start "${servers[i]}" $((7000 + i)); done

for ((round = 0; round < rounds; round++)); do
  for i in "${!servers[@]}"; do
    before=$(user_ticks "${servers[i]}")
    "${inside[@]}" node "$work/jobs.mjs" $((7000 + i)) "$jobs"
    ticks=$(($(user_ticks "${servers[i]}") - before))
    [ "$ticks" -gt 0 ] || die "JOBS=$jobs is too few to measure"
    echo $((jobs * $(getconf CLK_TCK) / ticks)) >> "$work/${servers[i]}/rates"
  done
done
for server in "${servers[@]}"; do
  rate[$server]=$(median < "$work/$server/rates")
  figure "$server" "${rate[$server]}" jobs/s
done
better=$(printf '%s\n' "${rate[${servers[0]}]}" "${rate[${servers[1]}]}" | sort -n | tail -n 1)
figure ratio "$(ratio "${rate[slotwire]}" "$better")" x
