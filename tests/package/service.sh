# shellcheck shell=bash disable=SC2154,SC2016  # sourced by debian.sh, which sets the variables
# Boots the root file system in a container, and tests the service under its systemd: the upgrade from version 0.1.0,
# the sandbox, the template unit and the watchdog.

in_container() { nsenter --target "$init" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "$@"; }
service_cli() { in_container timeout 10 redis-cli -s /var/lib/slotwire/slotwire.sock "$@"; }
main_pid() { in_container systemctl show --value -p MainPID "${1:-slotwire}"; }
status_field() { in_container sed -n "s/^$1:\t\([0-9a-f]*\).*/\1/p" "/proc/$(main_pid)/status"; }
is_unprivileged() { [ "$(status_field Uid)" = "$(in_container id -u slotwire)" ]; }
eventually() {
  local until=$((SECONDS + 60))
  until "$@" &> /dev/null; do
    [ $SECONDS -lt $until ] || fail "timeout: $*"
    sleep 0.2
  done
}
find_init() { init=$(pgrep -P "$container" -x systemd); }

container_start() {
  # With --private-network, the container would lack /sys/module, without which EAL does not start.
  unshare --net systemd-nspawn --quiet --directory "$tree" --machine "slotwire-$$" --boot --register=no --keep-unit \
    --capability=CAP_NET_ADMIN --bind /dev/net/tun --link-journal=no --resolv-conf=off --timezone=off --console=passive \
    &> "$work/container.log" &
  container=$!
  eventually find_init
  eventually in_container systemctl is-active multi-user.target
}

container_stop() {
  [ -n "$container" ] || return 0
  kill "$container"
  wait "$container" || true
  container=''
}

# Builds /old.deb, a stand-in for version 0.1.0: its unit runs as root, and it has no maintainer scripts.
old_package_make() {
  dpkg-deb -R "$work/$deb" "$work/old"
  sed -i 's/^Version: .*/Version: 0.1.0/' "$work/old/DEBIAN/control"
  rm "$work"/old/DEBIAN/{post*,pre*,md5sums} "$work/old/usr/lib/systemd/system/slotwire@.service"
  mv "$work/old/usr/lib/slotwire/slotwire-root.service" "$work/old/usr/lib/systemd/system/slotwire.service"
  dpkg-deb --root-owner-group -Znone --build "$work/old" "$tree/old.deb" > /dev/null
}

# upgrade_from_old DIRECTIVE [COMMAND]: runs the old package with this additional directive, after the shell command.
# Then stores a key, and upgrades.
upgrade_from_old() {
  in_container dpkg --purge slotwire &>> "$work/service.log"
  in_container dpkg --install /old.deb &>> "$work/service.log"
  [ -z "$1" ] || echo "$1" >> "$tree/etc/slotwire/slotwire.conf"
  in_container sh -c "${2:-true}"
  in_container sh -c 'systemctl daemon-reload && systemctl start slotwire' || fail "the old service does not start"
  [ "$(status_field Uid)" = 0 ] && [ "$(service_cli set written before)" = OK ] || fail "the old service does not serve"
  local before
  before=$(main_pid)
  in_container dpkg --force-confold --install "/$deb" &>> "$work/service.log" || fail "the upgrade failed"
  [ "$(main_pid)" != "$before" ] || fail "the upgrade did not restart the service"
  [ "$(service_cli get written)" = before ] || fail "the upgraded service has lost its data"
}

test_upgrades() {
  say "== an upgrade keeps root for a configuration that the sandbox would break"
  upgrade_from_old "logfile /root/slotwire.log"
  [ "$(status_field Uid)" = 0 ] || fail "the service no longer runs as root"
  sed -i '$d' "$tree/etc/slotwire/slotwire.conf"
  in_container sh -c '/usr/lib/slotwire/setup-service --unprivileged && systemctl daemon-reload && systemctl restart slotwire'
  is_unprivileged && [ "$(service_cli get written)" = before ] || fail "setup-service --unprivileged"
  in_container sh -c '/usr/lib/slotwire/setup-service --root && systemctl daemon-reload && systemctl restart slotwire'
  [ "$(status_field Uid)" = 0 ] && [ "$(service_cli get written)" = before ] || fail "setup-service --root"

  say "== an upgrade keeps root if a file belongs to another user"
  upgrade_from_old "" "install -m 600 -o nobody /dev/null /etc/slotwire/key.pem"
  [ "$(status_field Uid)" = 0 ] || fail "the service no longer runs as root"
  rm "$tree/etc/slotwire/key.pem"

  say "== an upgrade of the default configuration moves the service and its data to the user slotwire"
  upgrade_from_old ""
  is_unprivileged || fail "the service runs as user $(status_field Uid)"
}

test_sandbox() {
  say "== the node works in its sandbox, without capabilities"
  local before
  sed -i 's/^nic tap:slotwire0$/&,persist/' "$tree/etc/slotwire/slotwire.conf"
  in_container systemctl restart slotwire
  [ "$(status_field Seccomp)" = 2 ] || fail "the node has no system call filter"
  if ! pkg-config --atleast-version=25.11 libdpdk; then
    [ "$(status_field CapPrm)" = 0000000000000000 ] || fail "the node holds capabilities $(status_field CapPrm)"
  fi
  in_container systemd-analyze security --threshold=25 slotwire | tail -n 1 || fail "the exposure is above 2.5"
  [ "$(service_cli eval 'return redis.call("incr", KEYS[1])' 1 counter)" = 1 ] || fail "EVAL"
  [ "$(service_cli save)" = OK ] && [ "$(service_cli config rewrite)" = OK ] || fail "the node cannot write its files"
  [ "$(in_container redis-cli ping)" = PONG ] || fail "no reply on the loopback"

  say "== the TAP's host address survives a restart and a crash"
  in_container ip addr add 10.79.0.254/24 dev slotwire0
  in_container systemctl restart slotwire
  [ "$(in_container timeout 30 redis-cli -h 10.79.0.1 get written)" = before ] || fail "no reply after a restart"
  before=$(main_pid)
  in_container sh -c 'kill -KILL "$0"' "$before"
  eventually was_restarted "$before"
  [ "$(in_container timeout 30 redis-cli -h 10.79.0.1 get written)" = before ] || fail "no reply after a crash"

  say "== logrotate"
  in_container logrotate --force /etc/logrotate.d/slotwire || fail "logrotate"
  eventually save_is_logged
}
was_restarted() { [ "$(main_pid)" != "$1" ] && [ "$(service_cli ping)" = PONG ]; }
save_is_logged() { service_cli save && grep saving "$tree/var/log/slotwire/slotwire.log"; }

test_template() {
  say "== an instance of the template unit has its own files"
  in_container sh -c 'cd /etc/slotwire && cp -p slotwire.conf second.conf &&
    sed -i "s/^nic .*/nic tap:second/; s/^port .*/port 6380/" second.conf &&
    systemctl start slotwire@second' || fail "slotwire@second"
  [ "$(in_container redis-cli -s /var/lib/slotwire/second/slotwire.sock dbsize)" = 0 ] || fail "the instance has no own data"
  [ -s "$tree/var/log/slotwire/slotwire-second.log" ] || fail "the instance has no own log"
  local before
  before=$(main_pid slotwire@second)
  in_container dpkg --install "/$deb" &>> "$work/service.log"
  [[ $(main_pid slotwire@second) != @(0|"$before") ]] || fail "an upgrade did not restart the instance"
}

test_watchdog() {
  say "== the watchdog restarts a hung node"
  local before
  mkdir "$tree/etc/systemd/system/slotwire.service.d"
  printf '[Service]\nWatchdogSec=5\n' > "$tree/etc/systemd/system/slotwire.service.d/test.conf"
  in_container sh -c 'systemctl daemon-reload && systemctl restart slotwire'
  before=$(main_pid)
  sleep 7
  [ "$(main_pid)" = "$before" ] || fail "the watchdog restarted a healthy node"
  in_container sh -c 'kill -STOP "$0"' "$before"
  eventually was_restarted "$before"
  grep -q "crashed by signal 6" "$tree/var/log/slotwire/slotwire.log" || fail "the hung node left no crash report"
  rm -r "$tree/etc/systemd/system/slotwire.service.d"
}

test_service() {
  inside apt-get install -y --no-install-recommends systemd iproute2 logrotate redis-tools >> "$work/apt.log" 2>&1 ||
    fail "systemd cannot be installed"
  old_package_make
  container_start
  test_upgrades
  test_sandbox
  test_template
  test_watchdog
  in_container dpkg --remove slotwire &>> "$work/service.log"
  [ "$(main_pid)$(main_pid slotwire@second)" = 00 ] || fail "removing the package did not stop the services"
  rm "$tree/etc/slotwire/second.conf"
  in_container dpkg --purge slotwire &>> "$work/service.log"
  container_stop
}
