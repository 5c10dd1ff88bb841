# shellcheck shell=bash
# Sourced. Creates certificates in TLS_FOLDER, removed on exit, and sets SLOTWIRE_EXTRA for TLS on port 7000.
TLS_FOLDER=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
export TLS_FOLDER
trap 'rm -rf "$TLS_FOLDER"' EXIT
"$here/../lib/certificates" "$TLS_FOLDER"
export SLOTWIRE_EXTRA="tls-port 7000;tls-cert-file $TLS_FOLDER/node.crt;tls-key-file $TLS_FOLDER/node.key;\
tls-ca-cert-file $TLS_FOLDER/ca.crt"
