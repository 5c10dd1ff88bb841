#!/usr/bin/env bash
# Tests a current redis-py, with and without TLS, on one node with two lcores and then in a cluster. Also tests the TLS
# of hiredis, through redis-benchmark and redis-cli, with pipelines of large replies.
set -euo pipefail
. "$(dirname "$0")/conda.sh"
. "$here/tls_options.sh"
export PYTHONWARNINGS=ignore::UserWarning # warnings about new methods
export TEST_LAB=test-redis-py-$$
# shellcheck disable=SC2016 # for the inner shell
"$here/../lib/with_lab" 1 lcores bash -euo pipefail -c '
  cd "$0"
  timeout 60 "$CURRENT_PYTHON" users.py 10.77.0.1 7000
  TLS_FOLDER= timeout 60 "$CURRENT_PYTHON" redis_py.py 10.77.0.1 6379
  timeout 60 "$CURRENT_PYTHON" redis_py.py 10.77.0.1 7000
  tls=(-h 10.77.0.1 -p 7000 --tls --cacert "$TLS_FOLDER/ca.crt" --cert "$TLS_FOLDER/client.crt" --key "$TLS_FOLDER/client.key")
  timeout 60 redis-benchmark "${tls[@]}" -t set,get -d 3000000 -P 8 -c 2 -n 16 -q | tr "\r" "\n" |
    grep -c "requests per second" | grep -qx 2
  head -c 3000000 /dev/urandom > "$TLS_FOLDER/bytes"
  timeout 20 redis-cli "${tls[@]}" -x set bytes < "$TLS_FOLDER/bytes" > /dev/null
  timeout 20 redis-cli "${tls[@]}" get bytes | head -c -1 | cmp - "$TLS_FOLDER/bytes"' "$here"
# shellcheck disable=SC2016
"$here/../lib/with_lab" 3 cluster bash -euc '
  cd "$0"
  ./make_cluster.sh 10.77.0.1 10.77.0.2 10.77.0.3
  timeout 60 "$CURRENT_PYTHON" tls_cluster.py 10.77.0.2 7000
  timeout 60 "$CURRENT_PYTHON" redis_py_cluster.py 10.77.0.3 7000' "$here"
