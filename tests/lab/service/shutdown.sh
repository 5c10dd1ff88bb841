#!/usr/bin/env bash
# A node shuts down cleanly by each method, with and without clients: on one and two lcores, with port faults, with
# an AOF or during a snapshot. Under a sanitizer it must also leak nothing.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/lone_node.sh"
netns=test-ends-$$
namespaces=("$netns")
ip netns add "$netns"
inside() { ip netns exec "$netns" "$@"; }
inside ip link set lo up
export TLS_FOLDER=$work/certificates
"$here/../../lib/certificates" "$TLS_FOLDER"
# Stale stack contents could hide a leak.
export LSAN_OPTIONS=use_stacks=0

way_of() { # METHOD: requests the shutdown
  case $1 in
    TCP) inside redis-cli -h 10.77.0.1 shutdown nosave ;;
    TLS) inside redis-cli --tls --cacert "$TLS_FOLDER/ca.crt" --cert "$TLS_FOLDER/client.crt" \
      --key "$TLS_FOLDER/client.key" -h 10.77.0.1 -p 7000 shutdown nosave ;;
    unix) redis-cli -s "$work/s" shutdown nosave ;;
    loopback) inside redis-cli shutdown nosave ;;
    BGSAVE | BGREWRITEAOF | SYNC | PSYNC) inside python3 "$here/shutdown.py" 10.77.0.1 --during "$1" ;;
    SIGTERM) kill -TERM "$node" ;;
  esac
}

# ends WAY crowd|alone OPTION...
ends() {
  local code=0 crowd=''
  node_start "$netns" --nic tap:sw0 --ip 10.77.0.1/24 --bind 127.0.0.1 --unixsocket "$work/s" --tls-port 7000 \
    --tls-cert-file "$TLS_FOLDER/node.crt" --tls-key-file "$TLS_FOLDER/node.key" \
    --tls-ca-cert-file "$TLS_FOLDER/ca.crt" "${@:3}"
  inside ip addr add 10.77.0.254/24 dev sw0
  if [ "$2" = crowd ]; then
    # The background job truncates the file too late to hide the previous run's "ready".
    : > "$work/crowd"
    inside python3 "$here/shutdown.py" 10.77.0.1 "$work/s" > "$work/crowd" 2>&1 &
    crowd=$!
    for _ in $(seq 300); do ! grep -q ready "$work/crowd" || break; sleep 0.1; done
    grep -q ready "$work/crowd" || fail "clients do not get in: $(cat "$work/crowd")"
  fi
  way_of "$1"
  wait "$node" || code=$?
  node=''
  [ $code = 0 ] || { head -n 60 "$work/start.log"; fail "$1, $2, ${*:3}: the node ended with $code"; }
  grep -q "bye bye" "$work/node.log" || fail "no orderly end in the log"
  [ -z "$(find "$work" -name 'temp-*')" ] || fail "$1: a temporary file is left"
  [ -z "$crowd" ] || wait "$crowd" || fail "$1: $(cat "$work/crowd")"
  rm -r "$work"/node.log "$work"/appendonlydir 2> /dev/null || true
  echo "ok   $*"
}

for way in TCP TLS unix loopback SIGTERM; do
  ends $way alone
  ends $way crowd
done
ends unix alone --nic-fault loss=1%,reorder=5%
ends unix crowd --lcores 2
ends SIGTERM crowd --lcores 2 --appendonly yes
ends unix alone --lcores 2 --appendonly yes
for snapshot in BGSAVE BGREWRITEAOF SYNC PSYNC; do
  ends $snapshot alone --lcores 2 --enable-debug-command yes --repl-diskless-sync-delay 0
done
ends BGREWRITEAOF alone --enable-debug-command yes --appendonly yes
