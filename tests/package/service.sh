# shellcheck shell=bash disable=SC2154,SC2016  # sourced
# Tests of the service on a disposable system that systemd has booted. The caller provides:
#   on_system COMMAND...   runs a command there
#   $tree                  the path of its root directory, which has current.deb and, for the upgrades, previous.deb
#   $work, fail MESSAGE    a directory for logs, and the way to exit
#   $slowdown              a factor for all time limits

service_cli() { on_system timeout $((30 * slowdown)) redis-cli -s /var/lib/slotwire/slotwire.sock "$@"; }
network_cli() { on_system timeout $((30 * slowdown)) redis-cli -h 10.79.0.1 "$@"; }
main_pid() { on_system systemctl show --value -p MainPID "${1:-slotwire}"; }
status_field() { on_system sed -n "s/^$1:\t\([0-9a-f]*\).*/\1/p" "/proc/$(main_pid)/status"; }
is_unprivileged() { [ "$(status_field Uid)" = "$(on_system id -u slotwire)" ]; }
eventually() {
  local until=$((SECONDS + 60 * slowdown))
  until "$@" &> /dev/null; do
    [ $SECONDS -lt $until ] || fail "timeout: $*"
    sleep 0.2
  done
}

# install_anew PACKAGE: replaces the installation and its TAP interface.
install_anew() {
  on_system dpkg --purge slotwire &>> "$work/service.log"
  on_system ip link del slotwire0 2> /dev/null || true
  on_system dpkg --install "$1" &>> "$work/service.log" || fail "$1 cannot be installed"
}

# run_previous COMMAND: starts the previous release after that shell command, and stores a key.
run_previous() {
  install_anew /previous.deb
  on_system sh -c "$1"
  on_system sh -c 'systemctl daemon-reload && systemctl start slotwire' || fail "the old service does not start"
  [ "$(service_cli set written before)" = OK ] || fail "the old service does not serve"
}

install_over() { on_system dpkg --force-confold --install "/$1.deb" &>> "$work/service.log"; }

# check_runs PACKAGE: the service runs that version, with the key.
check_runs() {
  local version
  version=$(dpkg-deb -f "$tree/$1.deb" Version)
  [[ $(service_cli info server) == *"slotwire_version:${version%%[-~]*}"* ]] || fail "the service does not run $version"
  [ "$(service_cli get written)" = before ] || fail "$version has lost the data"
}

test_upgrade() {
  say "== an upgrade, and the way back, keep the data and the configuration"
  local package
  run_previous 'echo "maxclients 777" >> /etc/slotwire/slotwire.conf'
  for package in current previous; do
    install_over $package || fail "$package.deb cannot be installed"
    check_runs $package
    is_unprivileged || fail "the service runs as user $(status_field Uid)"
    [[ $(service_cli config get maxclients) == *777 ]] || fail "$package.deb has lost the configuration"
  done
}

test_upgrade_of_level_7_0() {
  say "== an upgrade refuses redis-compatibility 7.0, and restarts a node without that line"
  run_previous 'sed -i "s/^redis-compatibility 7.4$/redis-compatibility 7.0/" /etc/slotwire/slotwire.conf'
  ! install_over current || fail "the upgrade was not refused"
  on_system systemctl restart slotwire
  check_runs previous
  sed -i '/^redis-compatibility/d' "$tree/etc/slotwire/slotwire.conf"
  install_over current || fail "the upgrade failed"
  check_runs current
}

test_upgrade_of_invalid_file() {
  say "== an upgrade does not restart a node whose configuration the new version refuses"
  run_previous 'echo "syslog-facility mail" >> /etc/slotwire/slotwire.conf'
  install_over current || fail "the upgrade failed"
  check_runs previous
}

test_upgrade_as_root() {
  say "== a service that runs as root stays so in an upgrade, until setup-service --unprivileged"
  run_previous "/usr/lib/slotwire/setup-service --root"
  install_over current || fail "the upgrade failed"
  check_runs current
  [ "$(status_field Uid)" = 0 ] || fail "the service no longer runs as root"
  on_system sh -c '/usr/lib/slotwire/setup-service --unprivileged && systemctl daemon-reload && systemctl restart slotwire'
  is_unprivileged && [ "$(service_cli get written)" = before ] || fail "setup-service --unprivileged"
  on_system sh -c '/usr/lib/slotwire/setup-service --root && systemctl daemon-reload && systemctl restart slotwire'
  [ "$(status_field Uid)" = 0 ] && [ "$(service_cli get written)" = before ] || fail "setup-service --root"
  echo "Alias=edited.service" >> "$tree/etc/systemd/system/slotwire.service"
  ! on_system /usr/lib/slotwire/setup-service --unprivileged 2>> "$work/service.log" || fail "an edited unit was accepted"
  [ "$(on_system stat -c %U /etc/slotwire)" = root ] || fail "the user slotwire owns the configuration of root's node"
}

# Checks the running service, whose port needs no capability.
check_sandbox() {
  is_unprivileged || fail "the service runs as user $(status_field Uid)"
  [ "$(status_field Seccomp)" = 2 ] || fail "the node has no system call filter"
  if ! pkg-config --atleast-version=25.11 libdpdk 2> /dev/null; then
    [ "$(status_field CapPrm)" = 0000000000000000 ] || fail "the node holds capabilities $(status_field CapPrm)"
  fi
  on_system systemd-analyze security --threshold=25 slotwire | tail -n 1 || fail "the exposure is above 2.5"
  [ "$(service_cli eval 'return redis.call("incr", KEYS[1])' 1 counter)" = 1 ] || fail "EVAL"
  [ "$(service_cli save)" = OK ] && [ "$(service_cli config rewrite)" = OK ] || fail "the node cannot write its files"
  [ "$(on_system redis-cli ping)" = PONG ] || fail "no reply on the loopback"
}

test_new_installation() {
  say "== a new installation works in its sandbox, without capabilities"
  local before
  install_anew /current.deb
  on_system systemctl start slotwire || fail "the service does not start"
  check_sandbox
  [ "$(service_cli set written before)" = OK ] || fail "SET"

  say "== the TAP's host address survives a restart and a crash"
  on_system ip addr add 10.79.0.254/24 dev slotwire0
  on_system systemctl restart slotwire
  [ "$(network_cli get written)" = before ] || fail "no reply after a restart"
  before=$(main_pid)
  on_system sh -c 'kill -KILL "$0"' "$before"
  eventually was_restarted "$before"
  [ "$(network_cli get written)" = before ] || fail "no reply after a crash"
}
was_restarted() { [ "$(main_pid)" != "$1" ] && [ "$(service_cli ping)" = PONG ]; }

test_logrotate() {
  say "== logrotate rotates and compresses the logs in the directory of the user slotwire"
  local log=$tree/var/log/slotwire/slotwire.log
  for _ in 1 2; do
    on_system logrotate --force /etc/logrotate.d/slotwire || fail "logrotate"
    eventually save_is_logged
  done
  [ -s "$log.1" ] && zgrep -q "Ready to accept" "$log.2.gz" || fail "the log was not rotated"
  [ -z "$(on_system find /var/log/slotwire ! -user slotwire -o -perm /007)" ] || fail "a log has the wrong owner or mode"
}
save_is_logged() { service_cli save && grep saving "$tree/var/log/slotwire/slotwire.log"; }

test_template() {
  say "== an instance of the template unit has its own files"
  on_system sh -c 'cd /etc/slotwire && cp -p slotwire.conf second.conf &&
    sed -i "s/^nic .*/nic tap:second/; s/^port .*/port 6380/" second.conf &&
    systemctl start slotwire@second' || fail "slotwire@second"
  [ "$(on_system redis-cli -s /var/lib/slotwire/second/slotwire.sock dbsize)" = 0 ] || fail "the instance has no own data"
  [ -s "$tree/var/log/slotwire/slotwire-second.log" ] || fail "the instance has no own log"
  local before
  before=$(main_pid slotwire@second)
  on_system dpkg --install /current.deb &>> "$work/service.log"
  [[ $(main_pid slotwire@second) != @(0|"$before") ]] || fail "an upgrade did not restart the instance"
}

test_watchdog() {
  say "== the watchdog restarts a hung node"
  local before
  mkdir "$tree/etc/systemd/system/slotwire.service.d"
  printf '[Service]\nWatchdogSec=%s\n' $((5 * slowdown)) > "$tree/etc/systemd/system/slotwire.service.d/test.conf"
  on_system sh -c 'systemctl daemon-reload && systemctl restart slotwire'
  before=$(main_pid)
  sleep $((7 * slowdown))
  [ "$(main_pid)" = "$before" ] || fail "the watchdog restarted a healthy node"
  on_system sh -c 'kill -STOP "$0"' "$before"
  eventually was_restarted "$before"
  grep -q "crashed by signal 6" "$tree/var/log/slotwire/slotwire.log" || fail "the hung node left no crash report"
  rm -r "$tree/etc/systemd/system/slotwire.service.d"
}

test_removal() {
  say "== removing the package stops the services"
  on_system dpkg --remove slotwire &>> "$work/service.log"
  [ "$(main_pid)$(main_pid slotwire@second)" = 00 ] || fail "a service is still running"
}
