#!/usr/bin/env bash
# Runs pci_links.py against a node on a PCI NIC, and on each bond of two, while qemu takes their links away.
# SLOTWIRE_LINKS is "LCORES,ADDRESS,NAME[,ADDRESS,NAME] ...", with qemu's names for the NICs; scripts/vm sets it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-links-$$
[ -n "${SLOTWIRE_LINKS:-}" ] || { echo "needs the virtual machine: SLOTWIRE_LINKS is not set"; exit 77; }
lab() { "$root/scripts/lab" "$@"; }
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 30 "/tmp/slotwire-$SLOTWIRE_LAB"/node-1/*.log || true
  # The next tests use the same NICs.
  for name in ${first_name:-} ${second_name:-}; do echo "$name on" > "$SLOTWIRE_SET_LINK"; done
  lab down
  exit $code
}
trap finish EXIT
trap 'exit 130' INT TERM
for links in $SLOTWIRE_LINKS; do
  IFS=, read -r lcores first first_name second second_name <<< "$links"
  export SLOTWIRE_NIC=pci:$first SLOTWIRE_EXTRA="lcores $lcores;bind 127.0.0.1;metrics-port 9121"
  [ -z "$second" ] || SLOTWIRE_NIC=bond:pci:$first,pci:$second,mode=active-backup
  echo "== $first_name $second_name, $lcores lcores"
  lab up 1 standalone > /dev/null
  grep -hE "flow steering|wake-up" "/tmp/slotwire-$SLOTWIRE_LAB/node-1/start.log"
  lab exec /usr/bin/python3 "$root/tests/lab/nics/pci_links.py" "$lcores" "$first_name" ${second_name:+"$second_name"}
  lab node 1 stop
  grep -q "bye bye" "/tmp/slotwire-$SLOTWIRE_LAB/node-1/slotwire.log" || { echo "FAIL: no orderly shutdown"; exit 1; }
  lab down
done
