# Response times of several clients that share one simulated link, with CUBIC and BBR, in virtual time
# LINES_OF_CLIENTS has one scenario per line: clients, reply bytes, RTT in ms, Mbit/s, queue KB, loss in percent, and
# the number of competing CUBIC downloads.

printf '%7s%9s%5s%8s%9s%7s%8s %-6s%8s%8s%7s%7s%8s%9s\n' clients bytes ms Mbit/s 'queue KB' 'loss %' others TCP reply p95 PING p95 'retx %' 'others %'
while read -r clients bytes rtt mbit queue loss others; do
  for control in cubic bbr; do
    read -r answer answer95 ping ping95 twice theirs < <("$build_dir/bench/tcp-shared-bench" "$control" "$clients" "$bytes" \
      "$rtt" "$mbit" "$queue" "$loss" "$others")
    printf '%7s%9s%5s%8s%9s%7s%8s %-6s%8s%8s%7s%7s%8s%9s\n' "$clients" "$bytes" "$rtt" "$mbit" "$queue" "$loss" "$others" "$control" \
      "$answer" "$answer95" "$ping" "$ping95" "$twice" "$theirs"
  done
done <<< "$LINES_OF_CLIENTS"
