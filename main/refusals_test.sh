#!/usr/bin/env bash
# What the node refuses to start with: exit code 1, a reason on standard error, the file untouched;
# and starts that are called off. Needs no rights: nothing here comes as far as the port.
set -u
node=$(realpath "$1")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir" || exit 1
failed=0

# refused WANTED ARGS...: WANTED is part of what it says.
refused() {
  local wanted=$1 said code
  shift
  [ -f a.conf ] && cp a.conf before.conf
  said=$("$node" "$@" 2>&1 < /dev/null)
  code=$?
  if [ $code -ne 1 ] || [[ $said != *"$wanted"* ]]; then
    echo "FAILED: slotwire $* gave $code and said: $said (wanted: $wanted)"
    failed=1
  fi
  if [ -f a.conf ] && ! cmp -s a.conf before.conf; then
    echo "FAILED: slotwire $* changed its file"
    failed=1
  fi
}

# line WANTED LINE: a file with that line.
line() {
  printf '# mine\n%b\n' "$2" > a.conf
  refused "$1" a.conf
  refused "$1" --test-config a.conf
}

line "Bad directive or wrong number of arguments" "nonsense 1"
line "argument must be a memory value" "maxmemory 99999999999999999999"
line "argument must be between 0 and 65535 inclusive" "port 65536"
line "port is already set at line 2 of this file" "port 6379\nport 6380"
line "the line contains a zero byte" 'maxmemory 1\0000'
line "Unbalanced quotes" 'logfile "x'
line "No such file or directory" "include missing.conf"
line "includes are nested too deeply" "include a.conf"
line "port 0 needs a tls-port or a unixsocket" "port 0"
line "at line 2" "daemonize maybe"
line "then set 7.4 or delete the directive" "redis-compatibility 7.0"
refused "then set 7.4 or delete the directive" --redis-compatibility 7.0

# What shows only when the whole is put together names the line that is wrong.
placed() {
  printf '# mine\nport 7000\nnic tap:sw0\nip 10.77.0.1/24\n%b\n' "$2" > a.conf
  refused "a.conf, line 5: $1" a.conf
  refused "a.conf, line 5: $1" --test-config a.conf
}
placed "lcores \"0,0\": a CPU is named twice" "lcores 0,0"
placed "lcores \"9999\": must be 1 to 62" "lcores 9999"
placed "lcores \"5\": a TAP port supports at most 4 queues" "lcores 5"
placed "file-prefix: at most 60 characters, no slash" "file-prefix a/b"
placed "can't change to dir '/no/such/folder'" "dir /no/such/folder"
placed "can't open logfile" "logfile /no/such/folder/log"
placed "can't open logfile '/': Is a directory" "logfile /"
placed "cluster-announce-ip is not a valid node address, or a host name of up to 45 characters" \
  "cluster-announce-ip 10.0.0.256\ncluster-enabled yes"
placed "cluster-config-file: no/nodes.conf: can't open the directory" \
  "cluster-config-file no/nodes.conf\ncluster-enabled yes"
printf "nic tap:sw0\nip 10.77.0.1/24\nunixsocket /no/such/folder/s\n" > a.conf
refused "a.conf, line 3: can't listen on unixsocket" --test-config a.conf
placed "gateway '10.77.0.1' is not another host's" "gateway 10.77.0.1"
placed "gateway 'fd77::2' is not another host's" "gateway fd77::2"
placed "gateway 'x' is not an address" "gateway x"
placed "ip '10.77.0.0/24' is not a valid host address" "ip 10.77.0.0/24"
placed "ip6 'ff02::1/64' is not a valid host address" "ip6 ff02::1/64"
placed "ip6 'auto' is not an address; expected for example fd77::1/64; DHCPv6 and SLAAC" "ip6 auto"
placed "gateway6 needs ip6" "gateway6 fe80::1"
further="; use floating-ip for additional addresses"
line "$further" "ip 10.77.0.1/24 10.77.0.2/24"
line "$further" "nic tap:sw0\nip 10.77.0.1/24,10.77.0.2/24"
placed "floating-ip 10.77.0.1 is the node's own address" "floating-ip 10.77.0.1"
placed "floating-ip fd77::9 needs ip6" "floating-ip 10.77.0.9 fd77::9"
placed "nic \"foo:\"" "nic foo:"

# Users; no password is told.
placed "user:1: Error in ACL SETUSER modifier '+@bogus': Unknown command" "user bob on >secret +@bogus"
users() {
  printf 'nic tap:sw0\nip 10.77.0.1/24\n%b\n' "$2" > a.conf
  refused "$1" a.conf
  refused "$1" --test-config a.conf
}
users "a.conf, line 4: user:2: Error in ACL SETUSER modifier '+nothing': Unknown command" "user ann on\nuser bob on +nothing"
users "user:1: Error in ACL SETUSER modifier '(redacted)': The password hash must" "user bob #hush"
users "user:2: Duplicate user 'bob'" "user bob on\nuser bob off"
users "opening file 'no.acl': No such file or directory" "aclfile no.acl"
users "aclfile and user directives cannot be combined" "aclfile no.acl\nuser bob on"
printf 'user bob on\nbob off\n' > users.acl
users "users.acl:2: the line must start with 'user' followed by the username" "aclfile users.acl"

{ printf 'logfile '; head -c 1048576 /dev/zero | tr '\0' a; } > a.conf
refused "the line is longer than 320 KB" a.conf
head -c 34000000 /dev/zero | tr '\0' '\n' > a.conf
refused "File too large" a.conf
head -c 100000 /dev/urandom > a.conf
refused "FATAL CONFIG FILE ERROR" a.conf
rm -f a.conf

refused "No such file or directory" missing.conf
refused "Is a directory" .
whole=(--nic tap:sw0 --ip 10.77.0.1/24) # what a node needs at least
refused "metrics-port must differ from port" "${whole[@]}" --metrics-port 6379
refused "metrics-allow: 'unix' is not an address or a CIDR subnet" "${whole[@]}" --metrics-allow 10.0.0.0/8 unix
refused "metrics-bind takes up to 16 IP addresses" --test-config "${whole[@]}" --metrics-bind '*' nowhere
refused "metrics-port must differ from the port of the cluster bus" "${whole[@]}" --cluster-enabled yes --metrics-port 16379
refused "can't change to dir '/no/such/folder'" "${whole[@]}" --dir /no/such/folder
refused "can't open logfile" "${whole[@]}" --logfile /no/such/folder/log
refused "cluster-port: port + 10000 is above 65535" "${whole[@]}" --cluster-enabled yes --port 60000
refused "cluster-port: port + 10000 is above 65535" --test-config "${whole[@]}" --cluster-enabled yes --port 60000
refused "can't listen on unixsocket" "${whole[@]}" --unixsocket /no/such/folder/s
refused "the node has no address" --port 1
refused "the node has no address" --port 1 --daemonize yes
refused "the node has no NIC: set 'nic', for example" --ip 10.77.0.1/24
refused "'--maxmemory 4xb'" "${whole[@]}" --maxmemory 4xb
refused "must be tap:NAME" --nic foo: --ip 10.77.0.1/24
refused "or kernel" --nic kernal
refused "not a valid host address" --nic tap:sw0 --ip 10.77.0.0/24
refused "not a valid host address" --nic tap:sw0 --ip 127.0.0.1/8
refused "is not an address" --nic tap:sw0 --ip 10.77.0.1
refused "nic pci:0000:ff:1f.7: unknown DPDK driver argument no_such_key" --nic pci:0000:ff:1f.7,no_such_key=1 --ip 10.77.0.1/24
refused "must be a rate" "${whole[@]}" --nic-fault loss=200%
refused "not a unicast MAC" "${whole[@]}" --mac ff:ff:ff:ff:ff:ff
refused "tls-cert-file is not set" "${whole[@]}" --tls-cluster yes
refused "rename-command FOO: No such command in rename-command" "${whole[@]}" --rename-command FOO bar
refused "rename-command get: Target command name already exists" --test-config "${whole[@]}" --rename-command get SET
refused "wrong number of arguments" --port
refused "Bad directive" --nonsense 1

printf 'port 7000\nnic tap:sw0\nip 10.77.0.1/24\n' > a.conf
"$node" --test-config a.conf --nic pci:0000:ff:1f.7,vf_msg_cfg=1,large_llq_hdr=1 > /dev/null ||
  { echo "FAILED: arguments that drivers know"; failed=1; }
"$node" --test-config a.conf --timeout 5 > /dev/null || { echo "FAILED: a good file"; failed=1; }
"$node" --test-config - < a.conf > /dev/null || { echo "FAILED: standard input"; failed=1; }
printf 'nic tap:sw0\nip 10.77.0.1/24\nip 10.77.0.2/24\n' > b.conf
"$node" --test-config b.conf |
  grep -q 'b.conf, line 3: ip 10.77.0.2/24 overrides ip 10.77.0.1/24 in line 2; use floating-ip' ||
  { echo "FAILED: two lines of ip"; failed=1; }
# slotwire doctor begins with all that is told there.
told=("$dir"/b.conf --gateway 10.78.0.1 --protected-mode no --io-threads 4 --pidfile /no/such/folder/pid)
notes=$("$node" --test-config "${told[@]}" | grep -v '^The configuration is fine')
[ "$(wc -l <<< "$notes")" = 5 ] && [[ $("$node" doctor "${told[@]}") == "$notes"$'\n'* ]] ||
  { echo "FAILED: slotwire doctor does not begin with: $notes"; failed=1; }
rm b.conf
"$node" --test-config a.conf --gateway 10.78.0.1 | grep -q 'gateway 10.78.0.1 is outside the node' ||
  { echo "FAILED: a gateway outside"; failed=1; }
"$node" --test-config a.conf --gateway 10.77.0.254 | grep -q outside && { echo "FAILED: a gateway inside"; failed=1; }
"$node" --test-config a.conf --protected-mode no | grep -q "WARNING: any client that reaches this node" ||
  { echo "FAILED: no password, no word"; failed=1; }
"$node" --test-config a.conf --rename-command CONFIG "" | grep -q WARNING &&
  { echo "FAILED: a warning in protected mode"; failed=1; }
# Without a pid file it starts as well, and the check says so.
"$node" --test-config a.conf --pidfile /no/such/folder/pid | grep -q "can't write pidfile '/no/such/folder/pid': No such" ||
  { echo "FAILED: a pidfile without a folder"; failed=1; }
refused "the environment variable is not set" --test-config a.conf --nic pci:env:SLOTWIRE_UNSET
DEVICES=eth0 refused "expected a PCI address" --test-config a.conf --nic pci:env:DEVICES
DEVICES=0000:ff:1f.7,0000:ff:1f.6 "$node" doctor a.conf --nic pci:env:DEVICES | grep -q "no device 0000:ff:1f.7" ||
  { echo "FAILED: pci:env:NAME"; failed=1; }
screen_lines=24 screen_columns=80
for option in -h --help; do
  help=$("$node" $option)
  [ "$(wc -l <<< "$help")" -lt $screen_lines ] && [ "$(wc -L <<< "$help")" -le $screen_columns ] ||
    { echo "FAILED: $option and the next prompt do not fit on one screen"; failed=1; }
  [[ $help == *--help-all*"slotwire.conf(5)"* ]] || { echo "FAILED: $option does not refer to the directives"; failed=1; }
done
for text in "Usage: slotwire" "Cluster subcommands:" "--maxmemory (default" "Values: no yes clients"; do
  [[ $("$node" --help-all) == *"$text"* ]] || { echo "FAILED: --help-all lacks '$text'"; failed=1; }
done
"$node" --version | grep -q slotwire || { echo "FAILED: --version"; failed=1; }
# The stock configuration of Redis, as its package installs it, and what it says of itself.
stock=/etc/redis/redis.conf
if [ -r $stock ]; then
  said=$("$node" --test-config $stock "${whole[@]}" --dir "$dir" --pidfile '' --logfile '' 2>&1)
  [[ $said == *"The configuration is fine."* && $said == *"accepted, without effect: aof-use-rdb-preamble: "* ]] ||
    { echo "FAILED: $stock: $said"; failed=1; }
else
  echo "skipped: Redis's own configuration, which needs permission to read $stock"
fi

# doctor takes a configuration as the node does, and refuses it with the same words.
doctor_refuses() {
  local wanted said code
  wanted=$("$node" --test-config "$@" 2>&1 < /dev/null) && { echo "FAILED: $* is no bad configuration"; failed=1; }
  said=$("$node" doctor "$@" 2>&1 < /dev/null)
  code=$?
  [ $code = 2 ] && [ "$said" = "$wanted" ] ||
    { echo "FAILED: slotwire doctor $* gave $code and said: $said (wanted: $wanted)"; failed=1; }
}
doctor_says() {
  local wanted=$1 said
  shift
  said=$("$node" doctor "$@" 2>&1 < /dev/null)
  [[ $said == *"$wanted"* ]] || { echo "FAILED: slotwire doctor $* said: $said (wanted: $wanted)"; failed=1; }
}
doctor_refuses a.conf --nic ""
doctor_refuses a.conf --ip ""
doctor_refuses a.conf --lcores 0,0
doctor_refuses a.conf --nonsense 1
doctor_refuses a.conf b.conf
doctor_refuses missing.conf
doctor_refuses --nic tap:sw0
doctor_refuses --what
doctor_says "Usage: slotwire doctor [FILE] [--directive" --help
doctor_says "OK: configuration, " a.conf
doctor_says "OK: configuration, " "${whole[@]}" --lcores 1
doctor_says "STOP configuration: can't open logfile '/no/such/folder/log'" a.conf --logfile /no/such/folder/log
# What stops the node for want of memory stops it there, too.
huge=(--nic memif:"$dir"/m.sock --ip 10.77.0.1/24 --lcores 62 --packet-buffers 1000000 --hugepages yes)
refused "hugepages yes: " "${huge[@]}"
doctor_says "STOP hugepages: " "${huge[@]}"

# A signal while packet buffers are made ends the start at once, and leaves nothing behind.
start=(--nic memif:"$dir"/m.sock --ip 10.77.0.2/24 --ip 10.77.0.1/24 --hugepages no --packet-buffers 150000)
for signal in TERM INT; do
  "$node" "${start[@]}" --pidfile "$dir"/pid --unixsocket "$dir"/u.sock > said 2>&1 < /dev/null &
  pid=$!
  until [ -s pid ] || ! kill -0 $pid; do sleep 0.005; done
  kill -$signal $pid
  wait $pid
  code=$?
  if [ $code -ne 0 ] || grep -q Ready said || ! grep -q "Received SIG$signal while starting" said ||
    ! grep -q "ip 10.77.0.1/24 overrides ip 10.77.0.2/24" said || [ -e pid ] || [ -e u.sock ]; then
    echo "FAILED: SIG$signal while starting gave $code, left $(echo *) and said: $(cat said)"
    failed=1
  fi
done

[ "$failed" -eq 0 ] && echo "all refused as they should be"
exit "$failed"
