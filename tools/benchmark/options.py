"""The command line."""
import argparse
import ipaddress
import math
import re
import sys
import time
from typing import NamedTuple

from tools import VERSION

LCORES_MAX = 62  # of the node and of the generator
USAGE = """Usage: slotwire-benchmark [[USER@]SERVER] [option ...]

Measures slotwire on SERVER, with load from this machine, and writes one HTML
report. For each number of lcores and each workload, it searches for the highest
rate whose p99 latency meets a limit, and names what limited that rate. Valkey
or Redis, if SERVER has one, gets the same cores.

Without SERVER, it runs on this machine, and needs neither root nor hugepages.
It measures the node over vhost, which bypasses the kernel, and the node and its
peer on kernel sockets. --server-nic, --client-nic or --server-ip omits vhost.
Without arguments, it takes less than five minutes.

SERVER needs the same version of slotwire, Python 3.9 and an SSH login without a
prompt. The command writes only to servers that it has started, and rebinds no
NIC. Its processes and files are removed after Ctrl-C or a lost connection.

The exit code is 0 for a complete report, 1 after a failure, 2 for an invalid
argument, and 3 after a signal. The report keeps the points measured until then.

  --server-nic PORT     The node's nic directive (default kernel).
  --server-ip ADDRESS   On a DPDK port, an unused IPv4 ADDRESS/PREFIX. With
                        kernel, one of the host's (default: that of SSH).
  --server-cpus LIST    CPUs for the lcores, such as 2-9 (default: one for each
                        core, starting with those local to the NIC).
  --client-nic PORT     The same for the generator.
  --client-ip ADDRESS   The same for the generator, on a DPDK port.
  --client-cpus LIST    The same for the generator (default: at most 16).
  --replica HOST        Also measure writes with a replica at this SSH address,
                        or on this machine if HOST is "local".
  --replica-nic PORT    As --server-nic, for the replica.
  --replica-ip ADDRESS  As --server-ip, for a replica on a DPDK port.
  --replica-cpus LIST   As --server-cpus, for the replica.
  --aof                 Also measure writes with the AOF (appendfsync everysec).
  --dir DIRECTORY       Where the servers keep their files (default /var/tmp).
  --directive TEXT      A line for the node's configuration. Repeatable.
  --peer PROGRAM        A server to compare with, or "none". Repeatable. The
                        default is valkey-server, or else redis-server.
  --peer-ip ADDRESS     A kernel address of SERVER that the generator's port
                        reaches. With a DPDK port, the comparison needs it.
  --port PORT           The servers' first TCP port (default 7379).
  --mtu BYTES           The MTU of DPDK ports (default 1500).
  --link-mbits RATE     The path's speed in Mbit/s (default: the link's).
  --lcores LIST         The lcore counts, such as 1-4,8 (default: powers of two
                        and the maximum; on one machine, 1 and at most 4).
  --workloads LIST      Some of get, set, get-large, set-large, each also with
                        the suffix -pipelined, and hot; separated by commas.
  --p99 MS              The latency limit (default 1; on one machine, 5).
  --connections COUNT   Connections for each lcore (default 64).
  --keys COUNT          The number of small values (default 100000).
  --seconds SECONDS     The length of a trial (default 1; on one machine, 0.25).
  --steps COUNT         Trials in a search (default 6; on one machine, 4).
  --repeats COUNT       Searches for each point (default 3).
  --report FILE         The report (default slotwire-benchmark-TIME.html).
  --dry-run             Run slotwire doctor, print the plan, and exit. The exit
                        code is 1 if a program of the plan would not start.
  --ssh COMMAND         The SSH client with its options (default ssh).
  --remote-path FILE    This program on the other machines, if not in PATH.
  --sudo                Use sudo -n on each machine that has a DPDK port.
  --timeout SECONDS     The silence after which a connection counts as lost
                        (default 30).
  -h, --help            Print this text.
  --version             Print the version.

Examples:
  slotwire-benchmark
  slotwire-benchmark lab@machine1 --sudo \\
      --server-nic pci:0000:3b:00.0 --server-ip 192.0.2.10/24 \\
      --client-nic pci:0000:3b:00.0 --client-ip 192.0.2.20/24
"""


class Failure(Exception):
    """An error whose text is for the user."""


class Workload(NamedTuple):
    title: str
    command: str
    pipeline: int
    value_bytes: int = 32
    keys: int = 0  # 0 stands for --keys
    fill: str = ""  # the command that creates the data, if not SET
    size: str = ""  # the command that counts what `fill` created


WORKLOADS = {
    "get": Workload("GET of 32 bytes", "get", 1),
    "get-pipelined": Workload("GET of 32 bytes, pipeline of 16", "get", 16),
    "set": Workload("SET of 32 bytes", "set", 1),
    "set-pipelined": Workload("SET of 32 bytes, pipeline of 16", "set", 16),
    "get-large": Workload("GET of 16 KB", "get", 1, 16384, 4000),
    "get-large-pipelined": Workload("GET of 16 KB, pipeline of 4", "get", 4, 16384, 4000),
    "set-large": Workload("SET of 16 KB", "set", 1, 16384, 4000),
    "set-large-pipelined": Workload("SET of 16 KB, pipeline of 4", "set", 4, 16384, 4000),
    "hot": Workload("Top ten of one sorted set, pipeline of 16", "ZREVRANGE hot 0 9", 16, 32, 1000, "ZADD hot # member:#",
                    "ZCARD hot"),
}


def number_list(text: str) -> list[int]:
    numbers: list[int] = []
    for part in text.split(","):
        match = re.fullmatch(r"(\d{1,4})(?:-(\d{1,4}))?", part)
        if not match or int(match[2] or match[1]) < int(match[1]):
            raise argparse.ArgumentTypeError(f"'{text}' is not a list such as 1-4,8")
        numbers += range(int(match[1]), int(match[2] or match[1]) + 1)
    return list(dict.fromkeys(numbers))


def ipv4_address(text: str) -> str:
    if ipaddress.IPv4Interface(text).ip.is_unspecified:
        raise ValueError
    return text


def check_options(options: argparse.Namespace) -> None:
    for name, low, high in (("port", 1, 55000), ("mtu", 576, 9600), ("link-mbits", 0, 1e7), ("p99", 0.001, 60000),
                            ("connections", 1, 1000), ("keys", 1, 10**9), ("seconds", 0.05, 3600), ("steps", 1, 20),
                            ("repeats", 1, 100), ("timeout", 2, 3600)):
        if not low <= getattr(options, name.replace("-", "_")) <= high:
            raise Failure(f"--{name} must be from {low} to {high:.0f}")
    for role in "server", "client", "replica":
        if getattr(options, role + "_nic") != "kernel" and "/" not in getattr(options, role + "_ip"):
            raise Failure(f"a DPDK port needs --{role}-ip with an unused ADDRESS/PREFIX")
    if set(options.workloads) - set(WORKLOADS):
        raise Failure("--workloads takes these names: " + ",".join(WORKLOADS))
    if not all(1 <= count <= LCORES_MAX for count in options.lcores):
        raise Failure(f"--lcores takes counts from 1 to {LCORES_MAX}")
    if len(options.client_cpus) > LCORES_MAX:
        raise Failure(f"--client-cpus takes at most {LCORES_MAX} CPUs")
    if options.server.startswith("-") or options.replica.startswith("-"):
        raise Failure("an SSH address cannot start with a hyphen")
    if (options.aof or options.replica) and all(WORKLOADS[name].command != "set" for name in options.workloads):
        raise Failure("--aof and --replica need a SET workload")
    if not options.server_ip and (options.client_nic != "kernel" or options.replica_nic != "kernel" or
                                  not options.server and options.replica not in ("", "local")):
        raise Failure("give --server-ip, an address that the generator and the replica can reach")


def parse_options(words: list[str]) -> argparse.Namespace:
    if {"-h", "--help"} & set(words):
        print(USAGE, end="")
        sys.exit(0)
    parser = argparse.ArgumentParser("slotwire-benchmark", "%(prog)s [[USER@]SERVER] [option ...]", allow_abbrev=False)
    add = parser.add_argument
    add("server", nargs="?", default="")
    add("--version", action="version", version=f"slotwire-benchmark {VERSION}")
    for role in "server", "client", "replica":
        add(f"--{role}-nic")
        add(f"--{role}-cpus", type=number_list, default=[])
    for role in "server", "client", "replica", "peer":
        add(f"--{role}-ip", type=ipv4_address, default=argparse.SUPPRESS)
    for name, text in (("replica", ""), ("dir", "/var/tmp"), ("ssh", "ssh"), ("remote-path", "slotwire-benchmark"),
                       ("report", time.strftime("slotwire-benchmark-%Y%m%d-%H%M%S.html"))):
        add("--" + name, default=text)
    for name, count in (("port", 7379), ("mtu", 1500), ("connections", 64), ("keys", 100000), ("steps", 6),
                        ("repeats", 3), ("timeout", 30)):
        add("--" + name, type=int, default=count)
    for name, count in ("p99", 1), ("seconds", 1), ("link-mbits", 0):
        add("--" + name, type=float, default=count)
    for name in "aof", "dry-run", "sudo":
        add("--" + name, action="store_true")
    for name in "directive", "peer":
        add("--" + name, action="append", default=[])
    add("--lcores", type=number_list, default=[])
    add("--workloads", type=lambda text: list(dict.fromkeys(text.split(","))), default=list(WORKLOADS))
    if not parser.parse_args(words).server:
        parser.set_defaults(p99=5, seconds=0.25, steps=4,
                            workloads=[name for name in WORKLOADS if not name.endswith("large-pipelined")])
    options = parser.parse_args(words, argparse.Namespace(server_ip="", client_ip="", replica_ip="", peer_ip=""))
    options.vhost = not (options.server or options.server_nic or options.client_nic or options.server_ip)
    for name in "server_nic", "client_nic", "replica_nic":
        setattr(options, name, getattr(options, name) or "kernel")
    try:
        check_options(options)
    except Failure as failure:
        parser.error(str(failure))
    options.warmup = options.seconds / 4
    options.time_limit = math.inf if words else 280
    return options
