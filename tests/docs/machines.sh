# shellcheck shell=bash
# Sourced before the examples of a page. It maps an operator's commands to a lab, in which machine I is node I, and
# defines the functions for the hidden steps in pages/. examples.py sets root and machine.
: "${root:?}" "${machine:?}"

lab() { "$root/scripts/lab" "$@"; }

# ---- The operator's commands ----

redis-cli() { lab exec redis-cli "$@"; }
redis-benchmark() { lab exec redis-benchmark "$@"; }
curl() { lab exec curl --noproxy '*' "$@"; }

slotwire() {
  if [ "$1" = cluster ]; then lab exec slotwire "$@"; else command slotwire "$@"; fi
}

sudo() {
  [ "$1" != -u ] || shift 2
  "$@"
}

systemctl() {
  case $* in
    "start slotwire" | "enable --now slotwire") lab node "$current" start ;;
    "stop slotwire" | "disable --now slotwire") lab node "$current" stop ;;
    "restart slotwire") lab node "$current" stop && lab node "$current" start ;;
    *) echo "the lab cannot run: systemctl $*" >&2; return 1 ;;
  esac
}

# Installing the package restarts the service.
apt() { [[ $* = "install ./slotwire_"*.deb ]] && systemctl restart slotwire; }

# ---- For hidden steps ----

# on I: the following commands run on machine I. Its directories under /etc and /var are the node's directory.
on() {
  current=$1
  ln -sfn "$(lab node "$1" dir)" "$machine"
}

# start N [CONFIG]: starts N nodes, as scripts/lab up does.
start() {
  lab up "$@"
  on 1
}

# start_deployed N [DIRECTIVE...]: starts N nodes with the installed configuration and the lines that the deployment
# page adds to it. Only the directives that depend on the hardware, and the delay of a full resync, are overridden.
start_deployed() {
  local config=$TMPDIR/deployed.conf
  {
    grep -v '@' "$root/configs/slotwire.conf.in"
    # shellcheck disable=SC2016 # the backticks are Markdown's
    sed -n '/^```conf/,/^```$/{/^```/!p}' "$root/docs/operations/deploying.md"
  } | grep -vE '^(nic|ip|gateway|lcores|hugepages) ' | sed "s|/etc/slotwire/cluster-secret|$TMPDIR/cluster-secret|" > "$config"
  openssl rand -hex 32 > "$TMPDIR/cluster-secret"
  printf '%s\n' 'packet-buffers 8192' 'repl-diskless-sync-delay 0' "${@:2}" >> "$config"
  REDISCLI_AUTH=$(sed -n 's/^requirepass //p' "$config")
  export REDISCLI_AUTH
  start "$1" "$config"
}

node() { redis-cli -h "10.77.0.$1" "${@:2}"; }

# await I TEXT ARGUMENT...: repeats redis-cli on node I until its output contains TEXT.
await() { lab wait "$2" redis-cli -h "10.77.0.$1" "${@:3}" > /dev/null; }

await_cluster() { for i in "$@"; do await "$i" cluster_state:ok CLUSTER INFO; done; }
await_link() { for i in "$@"; do await "$i" master_link_status:up INFO replication; done; }
await_agreement() { lab wait "All nodes agree" redis-cli --cluster check "10.77.0.$1:6379" > /dev/null; }

# await_listed VIEWER I ROLE: waits until VIEWER lists node I as master or slave, without a failure flag.
await_listed() { await "$1" "10.77.0.$2:6379@16379 $3 " CLUSTER NODES; }

# Makes node 1 a cluster of one shard.
create_shard() {
  node 1 CLUSTER ADDSLOTSRANGE 0 16383
  await_cluster 1
}

# add_replica I PRIMARY
add_replica() {
  redis-cli --cluster add-node "10.77.0.$1:6379" "10.77.0.$2:6379" \
    --cluster-slave --cluster-master-id "$(node "$2" CLUSTER MYID)"
  await_link "$1"
  await_listed "$2" "$1" slave
}
