#!/usr/bin/env bash
# keepalived.sh [replica]: keepalived moves an IPv4 and an IPv6 address between two password-protected nodes, with the
# configuration and script copied from docs/guide/floating-ips.md. With "replica", the backup node replicates from the
# active one. Each keepalived runs in its own network namespace on the lab's bridge, and sees its node's files and its
# own configuration at the paths that the guide uses.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ $# = 0 ] || [ "$1" = replica ]; then
  command -v keepalived > /dev/null || { echo "needs Debian's keepalived"; exit 77; }
  export SLOTWIRE_EXTRA="unixsocket slotwire.sock;requirepass secret;masterauth secret" REDISCLI_AUTH=secret
  export REPLICA=${1:-}
  exec "$here/../../lib/with_lab" 2 standalone "$0" inside
fi
[[ $1 == @(inside|run_keepalived) ]] || { echo "FAIL: no case is named $1"; exit 2; }

# run_keepalived I: runs the keepalived of node I; the caller has created its namespaces.
run_keepalived() {
  mount -t tmpfs -o mode=755 none /run
  mount -t tmpfs -o mode=755 none /var/lib
  mkdir /var/lib/slotwire
  mount --bind "$LAB_DIR/node-$1" /var/lib/slotwire
  mount -t tmpfs -o mode=755 none /etc/keepalived
  # With the guide's timeout and advertisement interval, a stall of two or three seconds would cause a failover.
  recipe '^global_defs' | sed "s/priority 100 .*/priority $((110 - 10 * $1))/; s/timeout 1\$/timeout 10/" \
    > /etc/keepalived/keepalived.conf
  sed -i 's/state BACKUP/&\n    advert_int 2/' /etc/keepalived/keepalived.conf
  recipe '^#!.bin.sh' ${REPLICA:+2} > /etc/keepalived/floating-ip
  [ -z "$REPLICA" ] || sed -i 's/state BACKUP/&\n    nopreempt/' /etc/keepalived/keepalived.conf
  chmod 755 /etc/keepalived/floating-ip
  (umask 077; echo secret > /etc/keepalived/password)
  until ip link show eth0 > /dev/null 2>&1; do sleep 0.05; done
  ip addr add "10.77.0.$((200 + $1))/24" dev eth0
  ip link set eth0 up
  # An empty environment, so that the password comes only from the guide's file.
  exec env -i PATH="$PATH" keepalived --vrrp --dont-fork --log-console --no-syslog
}
# recipe PATTERN [N]: prints the guide's Nth code block that starts with PATTERN, with this lab's addresses.
recipe() {
  awk -v n="${2:-1}" "/$1/ {on = ++seen == n} /^\`\`\`/ {on = 0} on" "$here/../../../docs/guide/floating-ips.md" |
    sed 's/\([+-]\)10\.1\.0\.100/\110.77.0.100 \1fd77::100/; s/10\.1\.0\.100/10.77.0.100/'
}
[ "$1" != run_keepalived ] || run_keepalived "$2"

# keepalived_start I: starts the keepalived of node I.
keepalived_start() {
  unshare --net --mount "$0" run_keepalived "$1" > "$LAB_DIR/node-$1/keepalived.log" 2>&1 &
  keepalived[$1]=$!
  # Wait until it is in its own network namespace.
  until [ "$(readlink "/proc/${keepalived[$1]}/ns/net")" != "$(readlink /proc/self/ns/net)" ]; do sleep 0.05; done
  ip link add "vrrp$1" type veth peer name eth0 netns "${keepalived[$1]}"
  ip link set "vrrp$1" master br0 up
}
# within DESCRIPTION CMD...: CMD must succeed within 60 s.
within() {
  local what=$1 until=$((SECONDS + 60)); shift
  while [ $SECONDS -lt $until ]; do
    if "$@"; then echo "ok   $what"; return; fi
    sleep 0.1
  done
  tail -n 20 "$LAB_DIR"/node-*/keepalived.log
  echo "FAIL: $what"
  exit 1
}
ask() { timeout 1 redis-cli -h "$@" 2>&1; }
# For a command that is not retried.
ask_once() { timeout 20 redis-cli -h "$@" 2>&1; }
run_id() { ask "$1" info server | grep ^run_id; }
# has I WHEN: both addresses are served by node I.
has() { within "$2: node $1 has the addresses" serves "$1"; }
serves() {
  local id
  id=$(run_id "10.77.0.$1") && [ "$(run_id 10.77.0.100)" = "$id" ] && [ "$(run_id fd77::100)" = "$id" ]
}
has_value() { [ "$(ask "$1" get k)" = "$2" ]; }
has_no_addresses() { [ "$(ask "$1" config get floating-ip)" = floating-ip ]; }
rewrites() { grep -c 'CONFIG REWRITE' "$LAB_DIR/node-$1/slotwire.log"; }
has_rewritten() { [ "$(rewrites "$1")" -gt "$2" ]; }
# preempts WHEN: node 1 takes the addresses from node 2. keepalived does not serialize its notify scripts, so the next
# transition must wait for that of node 2.
preempts() {
  within "$1: node 2 has no addresses" has_no_addresses 10.77.0.2
  has 1 "$1"
}
lab() { "$here/../../../scripts/lab" "$@"; }

declare -A keepalived
# The lab does not track these processes, so stop them on any exit.
trap 'code=$?; [ ${#keepalived[@]} = 0 ] || kill "${keepalived[@]}" 2> /dev/null || true; exit $code' EXIT
trap 'exit 130' INT TERM
end() {
  kill "${keepalived[@]}" 2> /dev/null || true
  wait "${keepalived[@]}"
  keepalived=()
}

if [ -n "$REPLICA" ]; then
  # The lab attaches a new TAP device to the bridge only after the node has started, which can be too late for the
  # probes of a restarted node. A persistent device stays attached.
  lab node 1 stop
  within "node 1 has a persistent TAP device" ip tuntap add sw1 mode tap multi_queue
  ip link set sw1 master br0 up
  lab node 1 start
  ask_once 10.77.0.1 set k 1
  keepalived_start 1
  has 1 "the first keepalived"
  keepalived_start 2
  within "node 2 is its replica" has_value 10.77.0.2 1
  lab node 1 kill
  has 2 "node 1 has died"
  [ "$(ask_once 10.77.0.100 get k)" = 1 ] && [ "$(ask_once 10.77.0.100 set k 2)" = OK ] ||
    { echo "FAIL: node 2 has no data, or takes none"; exit 1; }
  lab node 1 start
  within "node 1 is back, as a replica" has_value 10.77.0.1 2
  sleep 8 # longer than an election takes
  has 2 "node 1 has the higher priority, and leaves them there"
  kill "${keepalived[2]}"
  has 1 "keepalived 2 has ended"
  [ "$(ask_once fd77::100 set k 3)" = OK ] || { echo "FAIL: node 1 takes no data"; exit 1; }
  within "node 2 is its replica again" has_value 10.77.0.2 3
  wait "${keepalived[2]}"
  within "the interface of keepalived 2 is gone" test ! -e /sys/class/net/vrrp2
  # The notify_backup script must not run after the notify_master script. It ends with CONFIG REWRITE.
  before=$(rewrites 2)
  keepalived_start 2
  within "keepalived 2 has run its notify script" has_rewritten 2 "$before"
  ip link set sw1 down
  has 2 "node 1 has no link"
  ip link set sw1 up
  [ "$(ask_once 10.77.0.2 set k 4)" = OK ] || { echo "FAIL: node 2 takes no data"; exit 1; }
  within "node 1 has its link again, as a replica" has_value 10.77.0.1 4
  end
  exit
fi

for i in 1 2; do keepalived_start $i; done
preempts "the higher priority"
lab node 1 kill
has 2 "node 1 has died"
lab node 1 start
preempts "node 1 is back"
ip link set sw1 down # keepalived's own interface stays up
has 2 "node 1 has no link"
ip link set sw1 up
preempts "node 1 has its link again"
kill "${keepalived[1]}"
has 2 "keepalived 1 has ended"
end
# keepalived does not wait for its notify_stop script.
within "keepalived 2 has ended: no node has the addresses" has_no_addresses 10.77.0.2
