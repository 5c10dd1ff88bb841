"""Converts the counters of the generator and the servers into a Trial. No I/O."""
import re
from typing import Any, NamedTuple, Optional

from tools.benchmark.plan import Setup
from tools.benchmark.search import UNEVEN, Trial, packet_count, wire_limit

LOG_IN_FLIGHT = 1 << 20  # bytes of the log by which a reader that keeps up may still lag


class Link(NamedTuple):
    mbits: float  # 0 if unknown
    mtu: int
    carries_stream: bool


def info_number(sample: dict[str, Any], field: str, part: str = "") -> float:
    """Returns a field of INFO, or the PART=VALUE in it. An absent one is 0."""
    match = re.search(rf"\b{part}=(\d+)" if part else r"^(\d+)", sample["info"].get(field, ""))
    return int(match[1]) if match else 0


class Interval(NamedTuple):
    """Two samples of one process."""
    before: dict[str, Any]
    after: dict[str, Any]

    @property
    def seconds(self) -> float:
        return self.after["time"] - self.before["time"]

    def increase(self, field: str, part: str = "") -> float:
        return info_number(self.after, field, part) - info_number(self.before, field, part)

    def busy(self, field: str, part: str = "") -> float:
        return min(1, self.increase(field, part) / info_number(self.after, "tsc_hz") / self.seconds)

    def preempted(self) -> float:
        old = self.before["threads"]
        return max(new["waited"] - old.get(tid, new)["waited"] for tid, new in self.after["threads"].items()) / self.seconds

    def threads(self) -> list[tuple[str, int, float]]:
        """Returns each thread's name, written bytes and utilisation, starting with the main thread."""
        old = self.before["threads"]
        return [(new["name"], new["written"] - old[tid]["written"],
                 min(1, (new["seconds"] - old[tid]["seconds"]) / self.seconds))
                for tid, new in self.after["threads"].items() if tid in old]


def aof_writer_busy(node: Interval) -> float:
    """The writer is the helper thread that wrote most. A helper inherits the name of an lcore that starts it."""
    names: set[str] = set()
    helpers = [(0, 0.0)]
    for name, written, busy in node.threads():
        if written and (name in names or not re.search("lcore|worker", name)):
            helpers.append((written, busy))
        names.add(name)
    return max(helpers)[1]


def stream_sender(node: Interval, lcores: list[str]) -> Optional[int]:
    """Returns the lcore that sent clearly more packets for a command than any other. INFO does not name the sender."""
    packets = [node.increase(name, "tx_packets") / max(node.increase(name, "commands"), 1) for name in lcores]
    return packets.index(max(packets)) if len(packets) > 1 and max(packets) > UNEVEN * sorted(packets)[-2] else None


def node_evidence(trial: Trial, setup: Setup, node: Interval, replica: Optional[Interval]) -> Trial:
    def unconsumed(growth: float) -> float:
        return min(1, max(0, growth - LOG_IN_FLIGHT) / max(node.increase("net_input_bytes"), 1))
    stages, backlogs = [], []
    if setup.aof:
        stages.append(("the AOF writer", aof_writer_busy(node)))
        backlogs.append(("the AOF writer or its disk", unconsumed(node.increase("aof_buffer_length"))))
    if replica:
        stages.append(("the replica's receiving lcore", replica.busy("apply_serial_cycles")))
        lag = node.increase("master_repl_offset") - replica.increase("slave_repl_offset")
        connected = replica.after["info"].get("master_link_status") == "up" and not node.increase("sync_full")
        backlogs.append(("replication", unconsumed(lag) if connected else 1))
    lcores = [f"lcore{index}" for index in range(setup.lcores)]
    has_port = node.after["info"].get("port_driver") != "kernel"
    if has_port and (bursts := node.increase("net_tx_bursts")):
        trial = trial._replace(burst_packets=node.increase("net_tx_frames") / bursts,
                               burst_requests=node.increase("total_commands_processed") / bursts)
    return trial._replace(busy=[node.busy(name, "busy_cycles") for name in lcores], stages=stages, backlogs=backlogs,
                          commands=[node.increase(name, "commands") for name in lcores],
                          sender=stream_sender(node, lcores) if replica else None,
                          rss=has_port,
                          server_drops=int(sum(map(node.increase, ("port_rx_missed", "port_rx_no_buffer",
                                                                   "rx_steer_drops", "net_tx_port_drops")))))


def peer_evidence(trial: Trial, setup: Setup, shards: list[Interval]) -> Trial:
    busy = [shard.threads()[0][2] for shard in shards]
    if setup.lcores > 1 and not setup.sharded:  # I/O threads spin, so their CPU time is no evidence
        return trial._replace(stages=[("the main thread, including any wait for I/O threads,", busy[0])])
    return trial._replace(busy=busy, commands=[shard.increase("total_commands_processed") for shard in shards])


def small_page_roles(output: dict[str, Any], intervals: list[Interval], client_nic: str) -> list[str]:
    """Returns the roles that have a DPDK port but no hugepages. The arguments are as for make_trial()."""
    roles = [role for role, interval in zip(("server", "replica"), intervals)
             if interval.after["info"].get("hugepages") == "no" and interval.after["info"]["port_driver"] != "kernel"]
    wants_hugepages = re.search(r"\b(pci|vmbus):", client_nic) is not None  # on other ports, the generator takes none
    return roles + ["generator"] * (wants_hugepages and not output["generator"]["hugepages"])


def make_trial(output: dict[str, Any], intervals: list[Interval], setup: Setup, link: Link, pipeline: int) -> Trial:
    """output is the generator's JSON. intervals has the node or the shards, and then any replica."""
    node, generator, replies = intervals[0], output["generator"], max(output["replies"], 1)
    request, reply = output["sent_bytes"] / replies, output["received_bytes"] / replies
    stream = 0.0
    if link.carries_stream:
        stream = node.increase("master_repl_offset") / max(node.increase("total_commands_processed"), 1)
    packets = replies / pipeline * sum(packet_count(size * pipeline, link.mtu) for size in (request, reply))
    packets = max(packets, 10000)  # a few spurious retransmissions in a slow trial are no evidence
    trial = Trial(output["offered_rate"], output["rate"], output["latency_us"]["p99"], generator["utilisation"],
                  generator["late_p99_us"], generator["drops"] / packets,
                  wire_limit(link.mbits, link.mtu, pipeline, (request, reply, stream)),
                  (generator["retransmissions"] + node.increase("tcp_retransmitted_segments")) / packets,
                  output["unanswered"] / (replies + output["unanswered"]),
                  preempted=max(interval.preempted() for interval in intervals), generator_output=output)
    if setup.peer:
        return peer_evidence(trial, setup, intervals)
    return node_evidence(trial, setup, node, intervals[1] if setup.replica else None)
