#!/usr/bin/env bash
# worst_link.sh RELAY: data must arrive intact over the "worst" link of bench/lib/bad_links.h combined with every nic-fault
# impairment, with each congestion control.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/lone_node.sh"
relay_binary=$1
. "$here/../../lib/bad_link.sh"
megabytes=${SLOTWIRE_BYTES_MB:-12}
[ -z "${SLOTWIRE_LONG:-}" ] || megabytes=256
for control in cubic bbr newreno; do
  echo "$control"
  link_start worst --tcp-congestion-control "$control" --maxmemory 1gb \
    --nic-fault "loss=0.5%,dup=1%,reorder=2%,corrupt=0.5%,delay=200us,stall=20ms/1s"
  ip netns exec "$far" python3 "$here/bytes.py" 10.88.0.1 "$megabytes" damaged
  link_end
done
