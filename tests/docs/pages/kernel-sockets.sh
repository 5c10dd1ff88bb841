# shellcheck shell=bash disable=SC2034,SC2154
# before: slotwire --nic kernel
start 1
slotwire() {
  lab exec slotwire "$@"
  lab wait PONG redis-cli PING > /dev/null
}
