#!/usr/bin/env bash
# slotwire-loadgen on a TAP port of the lab: several lcores, passwords, IPv6, TLS, errors and signals.
# With SLOTWIRE_NICS (see nics.sh), it runs on each of those NICs instead.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -z "${SLOTWIRE_NIC:-}" ] || [ -n "${SLOTWIRE_NICS:-}" ] || { echo "needs TAP ports"; exit 77; }
if [ $# = 0 ]; then
  certs=$(mktemp -d /tmp/slotwire-loadgen.XXXXXX)
  trap 'rm -rf "$certs"' EXIT
  "$here/../lib/certificates" "$certs"
  [ -z "${SLOTWIRE_NIC:-}" ] || export LAB_UNCHECKED=1 # a NIC may be closed before it has sent the last resets
  SLOTWIRE_EXTRA="tls-port 7000;tls-cert-file $certs/node.crt;tls-key-file $certs/node.key;\
tls-ca-cert-file $certs/ca.crt" "$here/../lib/with_lab" 1 standalone "$0" "$certs"
  exit
fi

certs=$1 out=$1/out
loadgen=("${SLOTWIRE_BUILD:-$here/../../build}/bench/slotwire-loadgen" --nic tap:load --ip 10.77.0.9/24
  --server 10.77.0.1 --lcores 1 --connections 7)
fail() { cat "$out"; echo "FAIL: $*"; exit 1; }
cli() { REDISCLI_AUTH=secret timeout 60 redis-cli -h 10.77.0.1 "$@"; }
# expect CODE PATTERN OPTION...
expect() {
  local code=0
  "${loadgen[@]}" "${@:3}" &> "$out" || code=$?
  if [ $code != "$1" ] || ! grep -qE -- "$2" "$out"; then fail "${*:3}: exit code $code; expected $1 and '$2'"; fi
}

if [ -n "${SLOTWIRE_NICS:-}" ]; then
  host=10 # each NIC has another MAC address
  for nic in $SLOTWIRE_NICS; do
    IFS=, read -r _ lcores address <<< "$nic"
    expect 0 "^loadgen answered 100 requests" --nic "pci:$address" --lcores "$lcores" --ip "10.77.0.$((host++))/24" \
      --fill --keys 100 --value-bytes 3000
  done
  exit
fi

ip tuntap add load mode tap multi_queue
ip link set load master br0 up
redis-cli -h 10.77.0.1 config set requirepass secret
cli acl setuser lab on '>other' '~key:*' +set
echo other > "$certs/password"

expect 2 "--pipeline must be 1 to 1024" --pipeline many
expect 2 "--gateway is missing" --server 10.78.0.1
expect 2 "at least the number of lcores" --lcores 2 --connections 1
expect 1 "the server replied NOAUTH" --fill --keys 10
SLOTWIRE_PASSWORD=wrong expect 1 "the server replied WRONGPASS" --lcores 2
export SLOTWIRE_PASSWORD=secret
expect 1 "refused; check --port" --port 6390

echo "three lcores set each key once, and their results add up"
expect 0 "^loadgen answered 1000 requests" --lcores 3 --addresses 2 --fill --keys 1000 --pipeline 8 --user lab \
  --pass-file "$certs/password"
grep -qx "loadgen received 5000 bytes" "$out" || fail "the replies to AUTH were counted"
[ "$(cli dbsize)" = 1000 ] || fail "keys are missing"
expect 0 "^loadgen answered 20 requests" --lcores 2 --ip fd77::9/64 --server fd77::1 --fill --keys 20 \
  --value-bytes 100000 --port 7000 --cert "$certs/client.crt" --key "$certs/client.key"
[ "$(cli strlen key:0000019)" = 100000 ] || fail "no large value arrived over IPv6 and TLS"

echo "--fill gives up on a server that keeps its connections and does not answer"
cli client pause 600000 write
for timeout in 1 5 30; do # the limit also applies to opening the connections, which a busy machine may delay
  code=0
  timeout 200 "${loadgen[@]}" --fill --keys 100 --timeout "$timeout" &> "$out" || code=$?
  grep -q "established only" "$out" || break
done
if [ "$code" != 1 ] || ! grep -q "has not answered for $timeout s" "$out"; then fail "exit code $code after no reply"; fi
cli client unpause

echo "a signal ends the run with its results; with_lab checks that no connection remains"
cli config resetstat
"${loadgen[@]}" --lcores 2 --seconds 600 --keys 1000 &> "$out" &
until [[ $(cli info commandstats) =~ cmdstat_get:calls=[0-9]{2} ]]; do
  kill -0 $! || fail "the generator has exited"
  sleep 0.05
done
kill $!
wait $! || fail "exit code $? after SIGTERM"
grep -q "^loadgen answered [1-9]" "$out" || fail "no results after SIGTERM"
cli config set requirepass ''
