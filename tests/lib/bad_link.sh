# shellcheck shell=bash disable=SC2154  # sourced after lone_node.sh, by a test that has set relay_binary
# Sourced. Runs a node at one end of an emulated link. The namespace $near has the node (10.88.0.1) and a kernel address
# (10.88.0.2); $far has a kernel address (10.88.0.254).
near=test-near-$$ far=test-far-$$ between=test-line-$$ relay='' server=''
# These processes outlive their namespaces, so kill them on any exit. The test may set $server.
trap 'code=$?; set +e; kill $relay $server 2> /dev/null; (exit $code); finish' EXIT

# link_start PROFILE OPTION...: starts the relay with a profile of bench/lib/bad_links.h, and the node with the options.
link_start() {
  namespaces=("$near" "$far" "$between")
  for netns in "${namespaces[@]}"; do ip netns add "$netns"; done
  : > "$work/relay.log" # the background job would truncate it too late to hide an earlier "ready"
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

link_end() {
  node_stop
  kill "$relay"
  relay=''
  for netns in "${namespaces[@]}"; do ip netns del "$netns"; done
  namespaces=()
}
