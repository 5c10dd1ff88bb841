# Hit ratio of the eviction policies on access traces, compared with Valkey, exact LRU and S3-FIFO as published
#
# usage: scripts/bench hit-ratio TRACE...
# A trace has one big-endian 32-bit key per access, and may be compressed with xz. Its first ACCESSES keys are replayed.
# SIZES lists values of maxmemory in KiB. Every value has VALUE_BYTES bytes. RATE limits the accesses per second; 0 is no
# limit. VALKEY is the path of valkey-server; by default it is taken from PATH or installed from conda-forge.
# CREDIT is printed below the plot, which is written to hit-ratio.svg in the build directory.

[ $# != 0 ] || die "usage: scripts/bench hit-ratio TRACE..."
valkey=$VALKEY
replay=(python3 "$root/bench/memory/hit_ratio/main.py" --accesses "$ACCESSES" --sizes "$SIZES"
  --value-bytes "$VALUE_BYTES" --rate "$RATE" --credit "$CREDIT")
"${replay[@]}" --check -- "$@" || exit
find_valkey

lab up 1 > /dev/null
start "$work/valkey.log" lab exec "$valkey" --bind 127.0.0.1 --port 7399 --save "" --dir "$work" --pidfile "$work/valkey.pid"
wait_ping 127.0.0.1 7399 lab exec
started+=("$(cat "$work/valkey.pid")")
lab exec "${replay[@]}" --node 10.77.0.1:6379 --valkey 127.0.0.1:7399 --plot "$build_dir/hit-ratio.svg" -- "$@"
