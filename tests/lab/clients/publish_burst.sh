#!/usr/bin/env bash
# Bursts of messages to many subscribers, on the node's own stack and on kernel sockets, with and without TLS.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
certs=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
trap 'rm -rf "$certs"' EXIT
"$here/../../lib/certificates" "$certs"
export SLOTWIRE_EXTRA="lcores 0-$(($(nproc) > 1 ? 1 : 0));bind 127.0.0.1;tls-port 7000;tls-auth-clients no;\
tls-cert-file $certs/node.crt;tls-key-file $certs/node.key;tls-ca-cert-file $certs/ca.crt"
"$here/../../lib/with_lab" 1 standalone timeout 250 python3 "$here/publish_burst.py" "$certs/ca.crt"
