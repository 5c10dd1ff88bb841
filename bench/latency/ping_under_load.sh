# Latency of cluster bus and client PINGs while other clients saturate the server, for slotwire and Redis

count=$COUNT
export SLOTWIRE_EXTRA="cluster-enabled yes"

# measure OF ADDRESS THREAD PREFIX...: the load on core 1, and the probe there, too, ahead of it.
# The pipeline is deep enough that the node always has something to do.
measure() {
  local of=$1 address=$2 thread=$3 kind; shift 3
  "$@" redis-cli -h "$address" cluster addslotsrange 0 16383 > /dev/null
  until "$@" redis-cli -h "$address" cluster info | grep -q cluster_state:ok; do sleep 0.2; done
  start "$work/load" "$@" timeout 300 taskset -c 1 redis-benchmark -h "$address" -t set,get -r 100000 -d 32 -c 50 -P 64 -n 100000000 -l
  sleep 2
  for kind in bus client; do
    [ $kind = bus ] && port=16379 || port=6379
    result[$of-$kind]=$("$@" taskset -c 1 chrt -f 50 "$build_dir/bench/slotwire-ping-probe" $kind "$address" $port "$count" "$thread")
    say "  $of, $kind: ${result[$of-$kind]}"
  done
  stop_last
}
declare -A result

say "Measuring slotwire on TAP ..."
lab up 1 bench
lcore=$(lcore_thread "$(lab node 1 pid)")
measure node 10.77.0.1 "$lcore" lab exec
lab down

say "Measuring Redis on a veth pair ..."
redis_behind_veth --cluster-enabled yes
measure redis 10.78.0.1 "$(pgrep -f "^redis-server 10.78.0.1:6379")" ip netns exec swbench-b

probe_table {node,redis}-{bus,client}
for k in node-bus node-client redis-bus redis-client; do
  read -r p50 p99 p999 _ _ own99 own999 _ <<< "${result[$k]}"
  figure "${k/-/_}_p50" "$p50" us
  figure "${k/-/_}_p99" "$p99" us
  figure "${k/-/_}_p999" "$p999" us
  figure "${k/-/_}_undisturbed_p99" "$own99" us
  figure "${k/-/_}_undisturbed_p999" "$own999" us
done
