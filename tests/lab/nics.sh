#!/usr/bin/env bash
# A node on each network card that the machine has for it, with as many lcores as the card has queues: every lcore
# serves connections, and a megabyte comes back as it went. SLOTWIRE_NICS: "KIND,LCORES,ADDRESS ..." (scripts/vm sets it).
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export SLOTWIRE_LAB=test-cards-$$
[ -n "${SLOTWIRE_NICS+set}" ] || { echo "no cards: SLOTWIRE_NICS is not set"; exit 77; }
[ -n "$SLOTWIRE_NICS" ] || { echo "FAIL: the machine has no card for the node"; exit 1; }
lab() { "$root/scripts/lab" "$@"; }
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 30 "/tmp/slotwire-$SLOTWIRE_LAB"/node-1/*.log || true
  lab down
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
for card in $SLOTWIRE_NICS; do
  IFS=, read -r kind lcores address <<< "$card"
  echo "== $kind, $lcores lcores"
  export SLOTWIRE_NIC=pci:$address SLOTWIRE_EXTRA="lcores $lcores"
  lab up 1 standalone > /dev/null
  grep -hE "flow steering|wake-up" "/tmp/slotwire-$SLOTWIRE_LAB/node-1/start.log"
  # Buffers that were sent stay in the cards' rings: there is no number of them to come back to.
  lab exec /usr/bin/python3 "$root/tests/lab/nics.py" 10.77.0.1 "$lcores"
  lab down
done
