# Resident memory of a full cache whose value sizes shift, with activedefrag: slotwire and Valkey
#
# Each server runs three times. After the shift, one instance is idle and one keeps receiving writes. The third
# receives values of 16 KB to LARGEST_KB.
# "growth" is the final growth of resident memory, and "ratio" divides it by maxmemory. "1.25 after" is the time from
# which that ratio stayed at 1.25 or below. "in slabs" is unused memory in partly filled pages, and "unpurged" is free
# pages that the allocator has not returned to the kernel. "moves" counts the blocks that defragmentation has moved.
# WAIT is the number of seconds from the end of the shift to the last measurement.
# VALKEY is the path of valkey-server, or "no" to skip it; by default it is taken from PATH or installed from
# conda-forge with micromamba. EXTRA holds further directives for slotwire, separated by ';'.

wait_s=$WAIT maxmemory_mb=$MAXMEMORY_MB activedefrag=$ACTIVEDEFRAG
valkey=$VALKEY extra=$EXTRA largest_kb=$LARGEST_KB

settings=("maxmemory ${maxmemory_mb}mb" 'maxmemory-policy allkeys-lru' "activedefrag $activedefrag")
SLOTWIRE_EXTRA=$(printf '%s\n' "${settings[@]}" "${extra//;/$'\n'}") lab up 3 bench > /dev/null
servers=("slotwire,idle,10.77.0.1,6379" "slotwire,busy,10.77.0.2,6379" "slotwire,large,10.77.0.3,6379")

if [ "$valkey" != no ]; then
  find_valkey
  port=7400
  for load in idle busy large; do
    port=$((port + 1))
    # Valkey's default ignores 100 MB of waste; this is slotwire's default.
    printf '%s\n' "${settings[@]}" 'active-defrag-ignore-bytes 4mb' "port $port" 'bind 127.0.0.1' 'save ""' "dir $work" \
      > "$work/$load.conf"
    start "$work/$load.log" lab exec "$valkey" "$work/$load.conf"
    wait_ping 127.0.0.1 $port lab exec
    servers+=("valkey,$load,127.0.0.1,$port")
  done
fi
lab exec python3 "$root/bench/memory/defrag/measure.py" "$maxmemory_mb" "$wait_s" "$largest_kb" "${servers[@]}"
