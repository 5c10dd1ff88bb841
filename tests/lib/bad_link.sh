# shellcheck shell=bash disable=SC2154  # sourced, behind lone_node.sh, by a test that has set relay_binary
# Sourced: a node behind a bad line, and the kernel at both of its ends: 10.88.0.2 in the namespace $near, where the node is
# 10.88.0.1, and 10.88.0.254 in $far.
near=test-near-$$ far=test-far-$$ between=test-line-$$ relay='' server=''
# Whatever ends the test: these two outlive their namespaces. server is the test's own.
trap 'code=$?; set +e; kill $relay $server 2> /dev/null; (exit $code); finish' EXIT

# line_start KIND OPTION...: KIND as in bench/bad_links.h, the options are the node's.
line_start() {
  namespaces=("$near" "$far" "$between")
  for netns in "${namespaces[@]}"; do ip netns add "$netns"; done
  ip netns exec "$between" "$relay_binary" "$1" sw0 sw1 1 > "$work/relay.log" 2>&1 &
  relay=$!
  for _ in $(seq 100); do ! grep -q ready "$work/relay.log" || break; sleep 0.1; done
  ip -n "$between" link set sw0 netns "$near"
  ip -n "$between" link set sw1 netns "$far"
  ip -n "$near" addr add 10.88.0.2/24 dev sw0
  ip -n "$far" addr add 10.88.0.254/24 dev sw1
  ip -n "$near" link set sw0 up
  ip -n "$far" link set sw1 up
  node_start "$near" --nic af_packet:sw0 --ip 10.88.0.1/24 "${@:2}"
}

line_end() {
  node_stop
  kill "$relay"
  relay=''
  for netns in "${namespaces[@]}"; do ip netns del "$netns"; done
  namespaces=()
}
