"""Which servers are measured, and on which CPUs. No I/O."""
import argparse
from typing import NamedTuple

from tools.benchmark.options import LCORES_MAX, WORKLOADS, Failure

CONNECTIONS_MAX = 28000  # the ephemeral ports of the generator's one address
VHOST_LCORES_MAX = 8  # the queues of DPDK's virtio-user driver
TIME_LIMIT_PLANNED = 0.9  # the share of a time limit that a plan may fill


class Setup(NamedTuple):
    """One start of a server, or of its shards."""
    series: str
    lcores: int
    workloads: list[str]
    peer: str = ""  # the program, unless it is slotwire
    sharded: bool = False
    aof: bool = False
    replica: bool = False
    vhost: bool = False  # the node and the generator share memory, instead of using their machines' ports


def share_cores(cores: list[int], taken: list[int], roles: int) -> tuple[list[int], list[int]]:
    """Returns the CPUs for the lcores and for the other threads of the first of `roles` roles on one machine."""
    free = [cpu for cpu in cores if cpu not in taken] or cores[-1:]
    share = free[:max(1, len(free) // roles)]
    return (share[:-1], share[-1:]) if len(share) > 2 else (share, [])


def lcore_counts(options: argparse.Namespace, cpus: int) -> list[int]:
    if options.lcores:
        if max(options.lcores) > cpus:
            raise Failure(f"--lcores {max(options.lcores)} exceeds the server's {cpus} CPUs for lcores; see --server-cpus")
        return sorted(options.lcores)
    if not options.server:
        return sorted({1, min(cpus, 4)})
    most = min(cpus, LCORES_MAX)
    return sorted({most, *(1 << bit for bit in range(most.bit_length()))})


def plan_setups(options: argparse.Namespace, counts: list[int], peers: dict[str, str], client_cpus: int) -> list[Setup]:
    """peers maps a name for the report to a program. Over vhost, each lcore of the node needs one of the generator."""
    if options.connections * max(counts) > CONNECTIONS_MAX:
        raise Failure(f"with {max(counts)} lcores, --connections must be at most {CONNECTIONS_MAX // max(counts)}")
    setups = [Setup("slotwire over vhost", count, options.workloads, vhost=True)
              for count in counts if options.vhost and count <= min(client_cpus, VHOST_LCORES_MAX)]
    setups += [Setup("slotwire", count, options.workloads) for count in counts]
    extras = " and ".join(["a replica"] * bool(options.replica) + ["the AOF"] * options.aof)
    if extras:
        writes = [name for name in options.workloads if WORKLOADS[name].command == "set"]
        setups += [Setup(f"slotwire with {extras}", count, writes, aof=options.aof, replica=bool(options.replica))
                   for count in counts]
    for name, program in peers.items():
        setups += [Setup(f"{name}, I/O threads", count, options.workloads, program) for count in counts]
        setups += [Setup(f"{name}, shards", count, options.workloads, program, True) for count in counts if count > 1]
    return setups


def trials_per_point(options: argparse.Namespace) -> int:
    return 1 + options.repeats * (1 + options.steps)  # a light load, the closed loops and the searches


def estimate_seconds(options: argparse.Namespace, setups: list[Setup]) -> float:
    startup = 0.1 if options.client_nic == "kernel" else 3  # a DPDK generator opens its port for each trial
    total = 0.0
    for setup in setups:
        trial = options.seconds + options.warmup + (0.5 if setup.vhost else startup)
        total += 2 + len(setup.workloads) * (trials_per_point(options) + 1) * trial
    return total


def fit_time_limit(options: argparse.Namespace, setups: list[Setup]) -> list[Setup]:
    """Omits the last workloads until the plan fits, so that each of the others is measured on every server."""
    while estimate_seconds(options, setups) > TIME_LIMIT_PLANNED * options.time_limit:
        setups = [setup._replace(workloads=setup.workloads[:-1]) for setup in setups]
    return setups
