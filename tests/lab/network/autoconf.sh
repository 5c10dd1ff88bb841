#!/usr/bin/env bash
# Tests `ip dhcp` and `ip6-accept-ra` against dnsmasq; see autoconf.py.
set -euo pipefail
PATH=$PATH:/usr/sbin
[ -z "${SLOTWIRE_NIC:-}" ] || { echo "needs several nodes, and so TAP ports"; exit 77; }
command -v dnsmasq > /dev/null || { echo "needs Debian's dnsmasq-base"; exit 77; }
here=$(cd "$(dirname "$0")" && pwd)
export SLOTWIRE_BINARY=${SLOTWIRE_BINARY:-$here/../../../build/main/slotwire}
# Only the test starts failovers.
export SLOTWIRE_EXTRA="cluster-replica-no-failover yes"
exec "$here/../../lib/with_lab" 1 cluster python3 "$here/autoconf.py"
