#!/usr/bin/env bash
# Requests, replies and disconnects of local clients on two lcores: see local_streams.py.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$here/../../lib/certificates" "$work"
export SLOTWIRE_EXTRA="bind 127.0.0.1;unixsocket $work/s;repl-diskless-sync-delay 0;tls-port 7000;tls-auth-clients no;\
tls-cert-file $work/node.crt;tls-key-file $work/node.key;tls-ca-cert-file $work/ca.crt"
"$here/../../lib/with_lab" 1 lcores timeout 300 python3 "$here/local_streams.py" "$work"
