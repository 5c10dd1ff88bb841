# shellcheck shell=bash disable=SC2154,SC2016  # sourced by scripts/lab, which sets the variables
# Runs a lab for an ordinary user. A sleeping process, the holder, owns a user namespace with a private /run. Each
# command enters that namespace, where the user is root, and runs scripts/lab again.

holder_file=/tmp/slotwire-lab.$(id -u).$lab.pid
holder_mark=SLOTWIRE_LAB_HOLDER=$lab

is_holder() { grep -qszxF "$holder_mark" "/proc/$1/environ"; }

# Prints the holder's process ID. Fails if there is no holder.
holder_find() {
  local pid
  [ -O "$holder_file" ] && pid=$(< "$holder_file") && is_holder "$pid" && echo "$pid"
}

holder_start() {
  setsid unshare --map-root-user --net --mount sh -c \
    'mount -t tmpfs none /run && cd / && exec env "$1" sleep infinity' - "$holder_mark" &> /dev/null < /dev/null &
  local pid=$!
  disown
  until is_holder $pid; do
    kill -0 $pid 2> /dev/null || die "cannot create a user namespace for lab '$lab'"
    sleep 0.02
  done
  rm -f "$holder_file"
  (set -o noclobber && echo $pid > "$holder_file") || { kill $pid; die "cannot write $holder_file"; }
}

# enter_user_lab ARG...: the script's own arguments. Returns only if the lab is down and the command does not start it.
enter_user_lab() {
  local holder code=0
  if ! holder=$(holder_find); then
    # A lab that root has started, and an interface of the host, are outside any user namespace.
    if lab_exists || [ -n "${SLOTWIRE_NIC:-}${SLOTWIRE_PEER_IF:-}" ] || ! user_namespaces_work; then
      need_root "$@"
    fi
    [ "$1" = up ] || return 0
    holder_start
    holder=$(holder_find)
  fi
  # scripts/quickstart builds there if root owns files in the usual directory.
  local own=$build_dir-$UID/main/slotwire
  if [ -z "${SLOTWIRE_BINARY:-}" ] && [ "$own" -nt "$node_binary" ]; then export SLOTWIRE_BINARY=$own; fi
  local again=(nsenter --target "$holder" --user --mount --net --preserve-credentials
    env -u SUDO_UID --chdir="$PWD" "$root/scripts/lab" "$@")
  [[ $1 == @(up|down) ]] || exec "${again[@]}"
  "${again[@]}" || code=$?
  if [ ! -e "/proc/$holder/root/run/netns/$netns" ]; then
    kill "$holder"
    rm -f "$holder_file"
  fi
  exit $code
}
