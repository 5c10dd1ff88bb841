#!/usr/bin/env bash
# Byte-exact each way, with every fault of nic-fault at once in both directions. And with fewer
# faults: none; 1 and 5 % loss with reordering and duplication.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
megabytes=32
[ -z "${SLOTWIRE_LONG:-}" ] || megabytes=256
megabytes=${SLOTWIRE_BYTES_MB:-$megabytes}

# moves FAULTS MEGABYTES [damaged]
moves() {
  echo "nic-fault '$1'"
  SLOTWIRE_EXTRA="maxmemory 2gb${1:+;nic-fault $1}" "$here/../../lib/with_lab" 1 standalone \
    python3 "$here/bytes.py" 10.77.0.1 "${@:2}"
}
moves "" "$megabytes"
moves "loss=1%,reorder=5%,dup=1%,seed=1" "$megabytes"
moves "loss=5%,reorder=25%,dup=1%,seed=2" "$megabytes"
moves "loss=1%,dup=1%,reorder=5%,corrupt=1%,delay=500us,stall=20ms/1s,seed=3" "$megabytes" damaged
