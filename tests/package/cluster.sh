#!/usr/bin/env bash
# Runs a cluster of three nodes of the installed package as the user slotwire, without capabilities, on TAP interfaces
# that root has prepared. Run it as root on the system or in the chroot that has the package, iproute2, python3 and
# redis-tools. It needs no other file of the repository. The acceptance test and the load generator run against a node.
set -euo pipefail
[ -n "${SLOTWIRE_OWN_NETWORK:-}" ] || SLOTWIRE_OWN_NETWORK=1 exec unshare --net "$0" "$@"
work=$(mktemp -d /tmp/slotwire-cluster.XXXXXX)
keys=300
declare -A pids=()
finish() {
  local code=$?
  [ $code = 0 ] || tail -n 20 "$work"/*.log
  [ ${#pids[@]} = 0 ] || kill -KILL "${pids[@]}" 2> /dev/null || true
  rm -rf "$work"
  exit $code
}
trap finish EXIT
fail() { echo "FAIL: $*"; exit 1; }
as_user=(setpriv --reuid slotwire --regid slotwire --clear-groups --bounding-set -all --no-new-privs)
cli() { "${as_user[@]}" timeout 60 redis-cli -h "10.79.0.$1" "${@:2}"; }

# await NODE TEXT COMMAND...: waits until the node's reply to the command contains the text.
await() {
  local until=$((SECONDS + 120))
  until [[ $("${as_user[@]}" timeout 10 redis-cli -s "$work/$1/socket" "${@:3}" 2>&1) == *"$2"* ]]; do
    kill -0 "${pids[$1]}" 2> /dev/null || fail "node $1 has exited"
    [ $SECONDS -lt $until ] || fail "node $1 does not report $2"
    sleep 0.1
  done
}

start() {
  "${as_user[@]}" /usr/bin/slotwire /etc/slotwire/slotwire.conf --nic "tap:node$1" --ip "10.79.0.$1/24" --dir "$work/$1" \
    --unixsocket "$work/$1/socket" --logfile '' --hugepages no --protected-mode no \
    --cluster-enabled yes --cluster-secret-file "$work/secret" &>> "$work/$1.log" &
  pids[$1]=$!
  await "$1" PONG ping
  grep -q '^CapPrm:.0*$' "/proc/$!/status" && grep -q "^Uid:.$(id -u slotwire)\b" "/proc/$!/status" ||
    fail "node $1 has privileges"
}

stop() {
  kill "${pids[$1]}"
  wait "${pids[$1]}" || fail "node $1 did not exit cleanly"
  unset "pids[$1]"
}

await_cluster() { for node in 1 2 3; do await $node cluster_state:ok cluster info; done; }

# Reads all keys through the given node, following the redirections.
check_keys() {
  [ "$(seq -f 'get key:%g' $keys | cli "$1" -c | grep -v '^-> Redirected')" = "$(seq $keys)" ] ||
    fail "node $1 does not return all keys"
}

chmod 755 "$work"
printf '0123456789abcdef%.0s' 1 2 > "$work/secret"
chmod 644 "$work/secret"
ip link set lo up
ip link add switch type bridge
ip addr add 10.79.0.254/24 dev switch
ip link set switch up
for node in 1 2 3; do
  install -d -o slotwire -g slotwire "$work/$node"
  ip tuntap add "node$node" mode tap multi_queue user "$(id -u slotwire)"
  ip link set "node$node" master switch up
  start $node
done

cli 1 --cluster create 10.79.0.{1,2,3}:6379 --cluster-yes > "$work/create.log" || fail "redis-cli --cluster create"
await_cluster
seq $keys | sed 's/.*/set key:& &/' | cli 1 -c > "$work/set.log"
for node in 1 2 3; do
  [ "$(cli $node dbsize)" -gt 0 ] || fail "node $node has no keys"
  check_keys $node
done

"${as_user[@]}" slotwire-accept 10.79.0.1 --timeout 60 --wake-limit 1000 --report - > "$work/accept.log" ||
  fail "slotwire-accept: $(grep ^FAIL "$work/accept.log")"
grep -q '^PASS  keys' "$work/accept.log" || fail "slotwire-accept has not used the node's slots"
ip tuntap add load mode tap multi_queue user "$(id -u slotwire)"
ip link set load master switch up
"${as_user[@]}" slotwire-loadgen --nic tap:load --ip 10.79.0.9/24 --server 10.79.0.1 --lcores 2 --command ping \
  --seconds 1 &> "$work/loadgen.log" || fail "slotwire-loadgen"
grep -q '^loadgen answered [1-9]' "$work/loadgen.log" || fail "slotwire-loadgen got no replies"

stop 2
start 2
await_cluster
check_keys 1
for node in 1 2 3; do stop $node; done
echo "Three nodes of $(/usr/bin/slotwire --version) served $keys keys as the user slotwire, also after a restart."
