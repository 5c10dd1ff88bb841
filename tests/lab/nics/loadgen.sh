#!/usr/bin/env bash
# slotwire-loadgen on a TAP port of the lab: several lcores, passwords, IPv6, TLS, errors and signals. Then on kernel
# sockets, and against a Redis cluster with a migrating slot and a failover.
# With SLOTWIRE_NICS (see nics.sh), it runs on each of those NICs instead.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[ -z "${SLOTWIRE_NIC:-}" ] || [ -n "${SLOTWIRE_NICS:-}" ] || { echo "needs TAP ports"; exit 77; }
if [ $# = 0 ]; then
  certs=$(mktemp -d /tmp/slotwire-loadgen.XXXXXX)
  trap 'rm -rf "$certs"' EXIT
  "$here/../../lib/certificates" "$certs"
  [ -z "${SLOTWIRE_NIC:-}" ] || export LAB_UNCHECKED=1 # a NIC may be closed before it has sent the last resets
  SLOTWIRE_EXTRA="tls-port 7000;tls-cert-file $certs/node.crt;tls-key-file $certs/node.key;\
tls-ca-cert-file $certs/ca.crt" "$here/../../lib/with_lab" 1 standalone "$0" "$certs"
  exit
fi

certs=$1 out=$1/out
loadgen=("${SLOTWIRE_BUILD:-$here/../../../build}/bench/slotwire-loadgen" --nic tap:load --ip 10.77.0.9/24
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

echo "the connections of two lcores send their counted transactions, each on its own keys"
transactions=(--template MULTI --template 'INCR "a b:__key__"' --key-order sequential --repeat 2 --template EXEC
  --key-range 1-14 --key-slices --requests 12)
expect 2 "unbalanced quotes" --template 'GET "a'
expect 2 "--key-slices requires --template" --key-slices
expect 0 '^k:5' --template 'GET k:__key__' --keys 5 --requests 100 --print
[ "$(grep ^k: "$out" | sort -u | wc -l)" = 5 ] || fail "--keys does not limit the keys of a template"
expect 0 "ignoring --keys" "${transactions[@]}" --keys 5 --print
expect 0 "ignoring --ttl" "${transactions[@]}" --ttl 5 --print
expect 0 '^a b:14' "${transactions[@]}" --print
expect 0 "^loadgen answered 84 requests" "${transactions[@]}" --lcores 2 --pipeline 5 --seconds 600
[ "$(cli mget 'a b:'{1..14} | sort -u)" = 3 ] || fail "the templates have not reached each key three times"
expect 0 "^loadgen pending 0 commands" --template PING --seconds 0.05 --await-replies
cli del 'a b:'{1..14}

# The timeout also applies to opening the connections. Linux can take 1 s to notice the TAP's carrier, and the bridge drops
# ARP requests until then. They are 1 s apart, so the first reply can take 2 s.
expect_no_answer() { expect 1 "has not answered for 5 s" "$@" --timeout 5; }

echo "--fill gives up on a server that keeps its connections and does not answer"
cli client pause 600000 write
expect_no_answer --fill --keys 100
echo "so does a closed loop, although it ends before the timeout"
expect_no_answer --command set --keys 100 --seconds 0.1
cli client unpause

echo "the generator needs the hugepages that doctor prescribes"
port=(--nic "vhost:$certs/unused" --ip 10.77.0.9/24 --lcores 62 --mtu 9000)
pages=$("${SLOTWIRE_BINARY:-$(dirname "${loadgen[0]}")/../main/slotwire}" doctor "${port[@]}" |
  sed -n 's/.*hugepages of .* needs \([0-9]*\) there.*/\1/p') || true
if [ -n "$pages" ]; then # otherwise this host has enough, or supports none
  expect 1 ": ${pages%%$'\n'*} free pages of" "${port[@]}" --connections 62 --huge
fi
if ! grep -q '^[1-9]' /sys/kernel/mm/hugepages/*/free_hugepages; then
  expect 1 "warning: using small pages" --nic pci:ffff:ff:1f.7 # the warning precedes the failure to find the device
fi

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

echo "an interrupted fill fails"
"${loadgen[@]}" --fill --each --command 'EXISTS #' --keys 1000000000 &> "$out" &
until [[ $(cli info commandstats) =~ cmdstat_exists: ]]; do
  kill -0 $! || fail "the generator has exited"
  sleep 0.05
done
kill $!
if wait $! || ! grep -q "the fill was interrupted" "$out"; then fail "no failure after SIGTERM"; fi

on_tap=("${loadgen[@]}")
loadgen=("${loadgen[0]}" --nic kernel --server 10.77.0.1 --lcores 2 --connections 4 --json "$certs/json")
# holds EXPRESSION: in Python, over the fields of the last JSON.
holds() {
  python3 -c 'import json, sys; sys.exit(not eval(sys.argv[1], json.load(sys.stdin)))' "$1" < "$certs/json" || fail "not $1"
}
await() {
  local deadline=$((SECONDS + 120))
  until "$@" &> /dev/null; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting for: $*"
    sleep 0.05
  done
}

echo "kernel sockets: size ranges, TTLs, hits and the result files"
expect 2 "must follow a --command" --weight 2
expect 2 "must begin with the lower limit" --value-bytes 9-1
expect 2 "cannot create" --hdr "$certs/missing/hdr"
expect 1 "refused; check --port" --port 6390
expect 1 "needs the reply to CLUSTER NODES" --cluster
expect 1 "cannot write /dev/full" --fill --keys 1 --hdr /dev/full
expect 0 "^loadgen answered 300 requests" --fill --each --keys 300 --command 'SET s:# __data__ EX __ttl__' \
  --value-bytes 3000-9000 --ttl 5000-6000 --port 7000 --cert "$certs/client.crt" --key "$certs/client.key"
holds "3000 <= $(cli strlen s:1000299) <= 9000 and 4000 < $(cli ttl s:1000299) <= 6000 and 5500 < sent_bytes / 300 < 6500"
expect 0 "Total count += +400]" --fill --each --keys 400 --command 'GET s:#' --rate 4000 --pipeline 3 --hdr -
holds "(hits, misses, unanswered, offered_rate, generator['lcores']) == (300, 100, 0, 4000, 2)"
expect 0 "^loadgen received 15 bytes" --fill --keys 3 --command 'DEL s:#'
echo "requests that wait for encryption at the end of a run are still sent"
expect 0 "^loadgen measured" --command set --keys 1 --value-bytes 1000000 --pipeline 8 --seconds 0.01 --port 7000 \
  --cert "$certs/client.crt" --key "$certs/client.key"
expect 0 "using only the last --command" --command 'NOSUCH' --command ping --seconds 0.1
cli config set requirepass ''
unset SLOTWIRE_PASSWORD

echo "a Redis cluster of two primaries and a replica"
host=$(ip -4 -o addr show br0 | awk -F '[ /]+' '{print $4; exit}')
pids=()
trap 'kill -9 "${pids[@]}" 2> /dev/null || true' EXIT
redis() { timeout 60 redis-cli -h "$host" -p "710$1" "${@:2}"; }
prints() { [[ $(redis "${@:2}") =~ $1 ]]; }
for i in 0 1 2; do
  mkdir "$certs/$i"
  redis-server --port "710$i" --bind "$host" --dir "$certs/$i" --logfile log --save '' --protected-mode no \
    --cluster-enabled yes --cluster-node-timeout 600000 --repl-diskless-sync-delay 0 &
  pids+=($!)
  await redis $i ping
  redis $i cluster set-config-epoch $((3 - i))
done
redis 0 cluster addslotsrange 0 8191
redis 1 cluster addslotsrange 8192 16383
for pair in 01 02 12; do redis "${pair:0:1}" cluster meet "$host" "710${pair:1}"; done
await prints ^OK 2 cluster replicate "$(redis 0 cluster myid)"
for i in 0 1 2; do await prints cluster_state:ok $i cluster info; done
await prints master_link_status:up 2 info replication
loadgen+=(--server "$host" --port 7100 --keys 1000 --pipeline 4)
expect 1 "replied MOVED .*; use --cluster" --fill
expect 0 "^loadgen connected 8 connections" --cluster --fill
holds "replies == 1000 == $(redis 0 dbsize) + $(redis 1 dbsize) and redirects == 0"

echo "ASK, through the generator's own TCP"
slot=$(redis 0 cluster keyslot a)
redis 0 cluster setslot "$slot" importing "$(redis 1 cluster myid)"
redis 1 cluster setslot "$slot" migrating "$(redis 0 cluster myid)"
"${on_tap[@]}" --lcores 2 --server "$host" --port 7102 --cluster --fill --each --keys 50 --pipeline 4 \
  --command 'SADD {a} #' --json - > "$certs/json" 2> "$out" || fail "exit code $? during a migration"
holds "replies == redirects == 50 == $(printf 'asking\nscard {a}\n' | redis 0 | tail -n 1)"
for i in 0 1; do redis $i cluster setslot "$slot" stable; done

echo "the load moves to the replica after the seed has died"
"${loadgen[@]}" --cluster --rate 1000 --warmup 0.1 --seconds 600 --zipf 0.99 --command get --weight 9 --command set \
  &> "$certs/failover" &
pids+=($!)
out=$certs/failover
await grep -q "^loadgen measuring" "$out"
kill -9 "${pids[0]}"
wait "${pids[0]}" || unset 'pids[0]'
redis 2 cluster failover takeover
await prints 'cmdstat_get:calls=[0-9]{3}' 2 info commandstats
kill "${pids[3]}"
wait "${pids[3]}" || fail "exit code $? after a failover"
unset 'pids[3]'
holds "lost_connections >= 2 and errors == 0 and hits > 0"
