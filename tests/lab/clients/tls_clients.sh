#!/usr/bin/env bash
# TLS and plaintext clients: RESP2 and RESP3, large values, pipelines, Pub/Sub, the loopback listener, tls-auth-clients,
# and the wrong protocol on either port.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
export SLOTWIRE_LAB=test-tls-clients-$$
dir=/tmp/slotwire-$SLOTWIRE_LAB
certs=$(mktemp -d /tmp/slotwire-tls-XXXXXX)
lab() { "$root/scripts/lab" "$@"; }
stock='' listener=''
trap 'code=$?; for p in $stock $listener; do kill "$p" 2> /dev/null; done; lab down; rm -rf "$certs"; exit $code' EXIT
fail() { echo "FAIL: $*"; exit 1; }
expect() { # WANTED CMD...
  local wanted=$1 got; shift
  got=$("$@" 2>&1 | tr '\n' ' ' | sed 's/ *$//') || true
  [ "$got" = "$wanted" ] || fail "$*: wanted '$wanted', got '$got'"
  echo "ok   $* -> $got"
}
await() { # WANTED CMD...: within ten seconds
  local wanted=$1; shift
  for _ in $(seq 100); do
    [[ $("$@" 2>&1) == *"$wanted"* ]] && return
    sleep 0.1
  done
  fail "$*: '$wanted' does not come"
}

"$root/tests/lib/certificates" "$certs"
export SLOTWIRE_EXTRA="tls-port 7000;bind 127.0.0.1;tls-cert-file $certs/node.crt;tls-key-file $certs/node.key;\
tls-ca-cert-file $certs/ca.crt"
lab up 1 standalone
plain() { lab exec timeout 20 redis-cli -h 10.77.0.1 "$@"; }
as() { # NAME ARG...: redis-cli with that certificate; none: without one
  local name=$1 own=(); shift
  [ "$name" = none ] || own=(--cert "$certs/$name.crt" --key "$certs/$name.key")
  lab exec timeout 60 redis-cli --tls --cacert "$certs/ca.crt" "${own[@]}" -h "${host:-10.77.0.1}" -p 7000 "$@"
}
cli() { as client "$@"; }
counter() { plain info slotwire | tr -d '\r' | sed -n "s/^$1://p"; }

echo "requests and replies, in both protocols"
expect OK cli set k v
expect v cli get k
expect v plain get k
expect v cli -3 get k
expect "f v" cli -3 eval "redis.setresp(3); return {'f', redis.call('get', KEYS[1])}" 1 k
host=127.0.0.1 expect v cli get k
head -c 20000000 /dev/urandom > "$dir/big"
expect OK cli -x set big < "$dir/big"
cli --raw get big | head -c 20000000 | cmp - "$dir/big" || fail "other bytes came back"
host=127.0.0.1 cli --raw get big | head -c 20000000 | cmp - "$dir/big" || fail "other bytes came back by the loopback"
pings=${SLOTWIRE_PINGS:-50000}
pipe() { yes PING | head -"$pings" | cli --pipe | tail -1; }
expect "errors: 0, replies: $pings" pipe
lab exec timeout 120 redis-benchmark --tls --cacert "$certs/ca.crt" --cert "$certs/client.crt" --key "$certs/client.key" \
  -h 10.77.0.1 -p 7000 -q -c 50 -n 20000 -P 16 -t set,get > /dev/null || fail "redis-benchmark --tls"

echo "messages and MONITOR"
cli subscribe news > "$dir/received" &
listener=$!
await "news 1" eval 'plain pubsub numsub news | xargs'
expect 1 cli publish news hello
await hello cat "$dir/received"
kill "$listener"
cli monitor > "$dir/received" &
listener=$!
await OK cat "$dir/received"
plain set seen yes > /dev/null
await '"set" "seen" "yes"' cat "$dir/received"
kill "$listener"
listener=

echo "MIGRATE of a large value, both ways"
lab exec redis-server --port 7401 --tls-port 7402 --bind 10.77.0.254 --protected-mode no --save "" --dir "$dir" \
  --tls-cluster yes --tls-cert-file "$certs/node.crt" --tls-key-file "$certs/node.key" \
  --tls-ca-cert-file "$certs/ca.crt" > "$dir/redis.log" 2>&1 &
stock=$!
redis() { lab exec timeout 20 redis-cli -h 10.77.0.254 -p 7401 "$@"; }
await PONG redis ping
expect OK cli migrate 10.77.0.254 7401 big 0 10000
expect OK redis migrate 10.77.0.1 7000 big 0 10000
cli --raw get big | head -c 20000000 | cmp - "$dir/big" || fail "other bytes came back"

echo "client certificates"
for name in none old stranger; do
  before=$(counter tls_handshakes_failed)
  [ "$(as $name ping 2>&1)" != PONG ] || fail "a client with the certificate '$name' is served"
  await "$((before + 1))" counter tls_handshakes_failed
done
await "certificate has expired" grep "TLS handshake with 10.77.0.254:.*certificate has expired" "$dir/node-1/slotwire.log"
expect OK plain config set tls-auth-clients optional
expect PONG as none ping
[ "$(as old ping 2>&1)" != PONG ] || fail "a client with an expired certificate is served"
expect OK plain config set tls-auth-clients no
expect PONG as none ping
expect PONG as old ping

expect OK plain config set tls-auth-clients yes
returns() { # ARG...: runs openssl s_client; prints "Reused" for a resumed session and "PONG" if it is served
  printf 'PING\r\nQUIT\r\n' | lab exec timeout 10 openssl s_client -connect 10.77.0.1:7000 -nocommands -ign_eof \
    -CAfile "$certs/ca.crt" -cert "$certs/client.crt" -key "$certs/client.key" "$@" 2>&1 | grep -aoE '^Reused|PONG' | xargs
}
for version in -tls1_2 -tls1_3; do
  expect PONG returns $version -sess_out "$dir/session"
  expect "Reused PONG" returns $version -sess_in "$dir/session"
  expect OK plain config set tls-ca-cert-file "$certs/other-ca.crt"
  expect "" returns $version -sess_in "$dir/session"
  expect OK plain config set tls-ca-cert-file "$certs/ca.crt"
done

echo "a revoked certificate is refused, also with a session from before"
(cd "$certs" && : > index && printf '[ca]\ndefault_ca=lab\n[lab]\ndatabase=index\ndefault_md=sha256\n' > ca.cnf &&
  openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -revoke client.crt 2> /dev/null &&
  openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -gencrl -crldays 30 2> /dev/null | cat ca.crt - > with-crl.pem)
for version in -tls1_2 -tls1_3; do
  expect PONG returns $version -sess_out "$dir/session"
  expect OK plain config set tls-ca-cert-file "$certs/with-crl.pem"
  expect "" returns $version -sess_in "$dir/session"
  expect PONG as node ping
  expect OK plain config set tls-ca-cert-file "$certs/ca.crt"
done
await "certificate revoked" cat "$dir/node-1/slotwire.log"

echo "fast-paths no"
general_only() { # whether all segments of 100 requests over TLS take the general path
  local before; before=$(counter tcp_slow_path_in)
  [ "$(cli -r 100 get k | grep -cx v)" = 100 ] || fail "wrong replies"
  [ $(($(counter tcp_slow_path_in) - before)) -ge 100 ] && echo yes || echo no
}
expect no general_only
expect OK plain config set fast-paths no
await yes general_only
cli --raw get big | head -c 20000000 | cmp - "$dir/big" || fail "other bytes came back without fast paths"
expect OK plain config set fast-paths yes
await no general_only

echo "each port rejects the other protocol"
expect "ERR this port is for TLS: redis-cli --tls" lab exec timeout 10 redis-cli -h 10.77.0.1 -p 7000 ping
expect 1 counter tls_plain_text
before=$(counter protocol_errors)
lab exec timeout 10 redis-cli --tls --cacert "$certs/ca.crt" -h 10.77.0.1 -p 6379 ping && fail "TLS on the plain port"
[ "$(counter protocol_errors)" -gt "$before" ] || fail "TLS on the plain port is not counted"
expect v cli get k
