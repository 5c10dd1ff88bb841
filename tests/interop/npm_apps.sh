#!/usr/bin/env bash
# npm_apps.sh NODES: tests npm packages that rely on scripts (job queues, locks, rate limiters), on one node with two
# lcores or on a cluster.
set -euo pipefail

# run APPLICATION HOST...: if the application hangs, prints the nodes' client lists, then its name and last output line
# to stderr. The name comes last because long logs are truncated at the start.
run() {
  local application=$1 output=$LAB_DIR/$1.out pid host
  shift
  echo "== $application"
  true > "$output" # must exist before tail opens it
  node "$NODE_MODULES/$application.mjs" "$@" > "$output" &
  pid=$!
  if ! timeout 120 tail -n +1 -f -s 0.1 --pid=$pid "$output"; then
    for host; do
      echo "--- clients of $host"
      # addr, name, age, idle, flags, sub, qbuf, oll, omem, cmd
      timeout 10 redis-cli -h "$host" client list | cut -d ' ' -f 2,5-8,10,14,21,22,25 | grep -v 'client|list' || true
    done >&2
    echo "$application hangs; it wrote last: $(tail -n 1 "$output")" >&2
    kill $pid
  fi
  wait $pid
}

if [ "${1:-}" = inside ]; then
  shift
  applications=(client_scripts redlock rate-limiter bull bullmq)
  if [ $# = 1 ]; then
    applications+=(bee-queue) # has no cluster support
  else
    bash "$(dirname "$0")/make_cluster.sh" "$@"
  fi
  for application in "${applications[@]}"; do
    run "$application" "$@"
  done
  exit
fi
nodes=$1
. "$(dirname "$0")/packages.sh"
export TEST_LAB=${TEST_LAB:-test-apps-$$}
hosts=()
for ((i = 1; i <= nodes; i++)); do hosts+=("10.77.0.$i"); done
if [ "$nodes" = 1 ]; then
  export SLOTWIRE_EXTRA="lcores 0-$(($(nproc) > 1 ? 1 : 0))"
  exec "$here/../lib/with_lab" 1 standalone bash "$here/npm_apps.sh" inside "${hosts[@]}"
fi
exec "$here/../lib/with_lab" "$nodes" cluster bash "$here/npm_apps.sh" inside "${hosts[@]}"
