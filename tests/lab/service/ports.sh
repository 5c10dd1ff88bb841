#!/usr/bin/env bash
# port and tls-port by CONFIG SET, on the node's own address and on the loopback.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../../lib/certificates" "$TLS_FOLDER"
SLOTWIRE_EXTRA="lcores 2;bind 127.0.0.1;tls-cert-file $TLS_FOLDER/node.crt;tls-key-file $TLS_FOLDER/node.key;\
tls-ca-cert-file $TLS_FOLDER/ca.crt" "$here/../../lib/with_lab" 1 standalone python3 "$here/ports.py"
