# Time from kill -9 of a primary on an emulated PCI NIC until its clients are reset and its replica accepts a write
#
# It runs scripts/vm, which asks for root. The node timeout is 15 s. PORTS selects from: 0, one virtio-net device; 1, a
# bond of two; 2, a bond of e1000e and e1000. BINARIES are nodes for -march=corei7, by their paths in the source tree.

count=$COUNT ports=$PORTS binaries=$BINARIES
warn_if_busy
# shellcheck disable=SC2016  # expanded in the guest
"$root/scripts/vm" exec bash -euc '
  for binary in $3; do for port in $2; do for _ in $(seq "$1"); do
    times=$(SLOTWIRE_BINARY=$PWD/$binary tests/lab/nics/reopen.sh --time "$port") || { echo "$times"; exit 1; }
    echo "run $binary $port $times"
  done; done; done' - "$count" "$ports" "$binaries" | sed -u 's/\r//' | tee "$work/runs"

for binary in $binaries; do
  for port in $ports; do
    grep "^run $binary $port " "$work/runs" > "$work/case"
    grep -q 'reset_ms -' "$work/case" || figure "${binary##*/}_port${port}_reset" "$(cut -d' ' -f5 "$work/case" | median)" ms
    figure "${binary##*/}_port${port}_serves" "$(cut -d' ' -f7 "$work/case" | median)" ms
  done
done
