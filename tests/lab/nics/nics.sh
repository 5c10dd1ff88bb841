#!/usr/bin/env bash
# Runs nics.py and the acceptance test against a node on each available NIC, with one lcore per queue.
# SLOTWIRE_NICS is "KIND,LCORES,ADDRESS ..."; scripts/vm sets it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-nics-$$
[ -n "${SLOTWIRE_NICS+set}" ] || { echo "no NICs: SLOTWIRE_NICS is not set"; exit 77; }
[ -n "$SLOTWIRE_NICS" ] || { echo "FAIL: the machine has no NIC for the node"; exit 1; }
lab() { "$root/scripts/lab" "$@"; }
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 30 "/tmp/slotwire-$SLOTWIRE_LAB"/node-1/*.log || true
  lab down
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
for nic in $SLOTWIRE_NICS; do
  IFS=, read -r kind lcores address <<< "$nic"
  echo "== $kind, $lcores lcores"
  export SLOTWIRE_NIC=pci:$address SLOTWIRE_EXTRA="lcores $lcores"
  lab up 1 standalone > /dev/null
  grep -hE "flow steering|wake-up" "/tmp/slotwire-$SLOTWIRE_LAB/node-1/start.log"
  # Transmitted buffers stay in the NIC's rings, so there is no baseline for a leak check.
  lab exec /usr/bin/python3 "$root/tests/lab/nics/nics.py" 10.77.0.1 "$lcores"
  lab exec /usr/bin/python3 "$root/tests/lab/nics/accept.py" port
  lab down
  if [ "$kind" = virtio-net ] && [ -n "${SLOTWIRE_TSO_PEER_IF:-}" ]; then
    echo "== $kind, from a peer with TSO"
    usual_peer=$SLOTWIRE_PEER_IF
    export SLOTWIRE_PEER_IF=$SLOTWIRE_TSO_PEER_IF
    lab up 1 standalone > /dev/null
    lab exec /usr/bin/python3 "$root/tests/lab/nics/nics.py" 10.77.0.1 "$lcores" lro
    lab down
    SLOTWIRE_PEER_IF=$usual_peer
  fi
done
