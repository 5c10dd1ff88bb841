#!/usr/bin/env bash
# Builds the image on a base from debootstrap, and runs it and the Compose file with podman, in a network namespace and
# with temporary storage. SLOTWIRE_BASE_TREE names an existing root file system; see also packages.sh.
# shellcheck source=scripts/lib.sh disable=SC2154
. "$(dirname "$0")/../../scripts/lib.sh"
# shellcheck source=tests/package/packages.sh
. "$root/tests/package/packages.sh"
# shellcheck source=tests/package/podman.sh
. "$root/tests/package/podman.sh"

[ "${SLOTWIRE_OWN_MOUNTS:-}" = 1 ] || SLOTWIRE_OWN_MOUNTS=1 exec unshare --mount --propagation private "$0" "$@"
trap 'exit 130' INT TERM
fail() { echo "FAIL: $*"; exit 1; }
image=localhost/slotwire:0.7.0-dev

eventually() {
  local until=$((SECONDS + 120))
  until "$@"; do
    [ $SECONDS -lt $until ] || fail "timeout: $*"
    sleep 0.3
  done
}

# replies PATTERN ARGUMENT...: succeeds if the output of redis-cli matches.
replies() { [[ $(timeout 10 redis-cli "${@:2}" 2>&1) =~ $1 ]]; }
replies_inside() { [[ $(podman exec node redis-cli "${@:2}" 2>&1) =~ $1 ]]; }

node_stop() {
  podman stop --time 60 node > /dev/null
  [ "$(podman inspect --format '{{.State.ExitCode}}' node)" = 0 ] || fail "the node did not shut down cleanly"
  podman rm node > /dev/null
}

test_single_nodes() {
  say "== without a password, only local clients"
  podman run -d --name node -p 127.0.0.1:6379:6379 $image > /dev/null
  eventually replies DENIED ping
  eventually replies_inside PONG ping
  [ "$(podman exec node stat -c %U /proc/1)" = slotwire ] || fail "the node does not run as the user slotwire"
  [ "$(podman exec node stat -c %a /var/lib/slotwire)" = 770 ] || fail "the volume is open to other users"
  node_stop

  say "== any user, read-only, without capabilities, with a secret"
  local confined=(--user 4711:0 --read-only --read-only-tmpfs=false --cap-drop ALL -v data:/var/lib/slotwire)
  echo 'a secret' > "$work/secret"
  podman secret create password "$work/secret" > /dev/null
  podman run -d --name node -p 127.0.0.1:6379:6379 "${confined[@]}" --secret password \
    -e SLOTWIRE_PASSWORD_FILE=/run/secrets/password $image > /dev/null
  eventually replies NOAUTH ping
  REDISCLI_AUTH='a secret' eventually replies OK set key kept
  node_stop
  podman run -d --name node -p 127.0.0.1:6379:6379 "${confined[@]}" $image --protected-mode no > /dev/null
  eventually replies kept get key
  node_stop

  say "== with a device, the packaged TAP port"
  podman run -d --name node --cap-add NET_ADMIN --device /dev/net/tun $image --maxmemory 2gb > /dev/null
  eventually replies_inside tap:slotwire0 config get nic
  node_stop
}

test_shared_interface() {
  say "== a shared interface behind -p, with the manual's command"
  local command
  # shellcheck disable=SC2016  # the backquotes are Markdown
  command=$(sed -n '/^podman run/,/^```/{/^```/!p}' "$root/docs/guide/shared-interface.md")
  local -x SLOTWIRE_PASSWORD=a-long-random-text REDISCLI_AUTH=a-long-random-text
  sh -ec "${command/ run / run --name node }" > /dev/null
  eventually replies PONG ping
  head -c 300000 /dev/zero | replies OK -x set large || fail "a large SET"
  [ "$(timeout 60 redis-cli get large | wc -c)" = 300001 ] || fail "a large GET"
  replies 'tcp_conns_open:[1-9]' info slotwire || fail "the kernel serves the client"
  [ "$(podman exec node stat -c %U /proc/1)" = slotwire ] || fail "the node does not run as the user slotwire"
  podman exec node grep -q '^CapPrm:.0*$' /proc/1/status || fail "the node has kept capabilities"
  node_stop
}

compose() {
  podman-compose -p test -f "$root/configs/container/compose.yaml" "$@" >> "$work/compose.log" 2>&1 ||
    fail "podman-compose $*: $(tail "$work/compose.log")"
}

cluster_is_complete() {
  local port replicas=0
  for port in {7001..7006}; do
    replies 'cluster_state:ok.*cluster_slots_ok:16384' -p "$port" cluster info || return 1
    ! replies 'disconnected|fail' -p "$port" cluster nodes || return 1
    ! replies master_link_status:up -p "$port" info replication || replicas=$((replicas + 1))
  done
  [ $replicas = 3 ]
}

test_compose() {
  say "== the Compose file, before and after a change of all addresses"
  export SLOTWIRE_PASSWORD=a-long-random-text REDISCLI_AUTH=a-long-random-text
  export SLOTWIRE_CLUSTER_SECRET=0123456789abcdef0123456789abcdef
  local key
  compose up -d
  eventually cluster_is_complete
  for key in a b c; do replies OK -c -p 7001 set $key "value-$key" || fail "SET $key"; done
  compose down
  podman network rm test_default > /dev/null
  podman network create --subnet 10.77.1.0/24 test_default > /dev/null
  compose up -d
  eventually cluster_is_complete
  for key in a b c; do replies "value-$key" -c -p 7001 get $key || fail "GET $key"; done
}

containers_remove() {
  local code=$? name
  [ $code = 0 ] || for name in $(podman ps -a --format '{{.Names}}'); do echo "--- $name" && podman logs --tail 15 "$name"; done
  podman rm --all --force --time 0 > /dev/null
  exit $code
}

if [ "${1:-}" = --run ]; then
  work=$2
  trap containers_remove EXIT
  mount -t tmpfs none /run
  # crun gives a container's standard input to the container's user, so it must not be the host's /dev/null.
  mknod -m 666 /run/null c 1 3
  mount --bind /run/null /dev/null
  exec < /dev/null
  # crun does not support a mixture of cgroup versions.
  ! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified
  ip link set lo up
  test_single_nodes
  test_shared_interface
  test_compose
else
  work=$(mktemp -d /tmp/slotwire-image.XXXXXX)
  trap remove_work EXIT
  configure_podman
  current_package "$work/slotwire.deb"
  import_base "${SLOTWIRE_BASE_TREE:-$work/base}"
  build_image "$root" "$work/slotwire.deb" $image
  unshare --net --mount "$0" --run "$work"
fi
