"""The search for the highest rate that meets a latency limit, and the naming of what limited it. No I/O."""
import math
from statistics import mean
from typing import Callable, NamedTuple, Optional, Sequence

SATURATED = 0.9  # the utilisation from which a resource counts as a limit
UNEVEN = 1.15  # the busiest lcore's load, relative to the mean
SMALL_BURST = 4  # requests; a saturated lcore has a queue, and so answers more in each TX burst
BACKLOG_TOLERATED = 0.05  # a trial is too short for a growing backlog to delay the clients
HEADER_BYTES = 52  # IPv4 and TCP with timestamps
FRAMING_BYTES = 38  # Ethernet header, FCS, preamble and interframe gap

GENERATOR, WIRE, LCORES, RSS, SERIAL = "generator", "wire", "lcores", "uneven RSS", "serial stage"
IMBALANCE, UNDETERMINED = "uneven load", "undetermined"


class Trial(NamedTuple):
    """One run of the generator. Rates are per second, and utilisations are from 0 to 1."""
    offered: float  # 0 in a closed loop
    rate: float
    p99_us: float
    generator_busy: float = 0
    generator_late_us: float = 0
    generator_drops: float = 0  # as a share of the packets
    wire_rate: float = 0  # the rate that would fill the link; 0 if its speed is unknown
    retransmitted: float = 0  # likewise a share of the packets
    unanswered: float = 0  # the share of the requests that were due; their number is random
    server_drops: int = 0
    preempted: float = 0  # the largest share of the time for which a server thread waited for a CPU
    busy: Sequence[float] = ()  # for each lcore or shard
    commands: Sequence[float] = ()  # likewise
    burst_packets: float = 0  # the mean of the server's TX bursts; 0 if it has no DPDK port
    burst_requests: float = 0  # the requests that it answered in one
    rss: bool = False  # a flow hash assigns connections to lcores
    sender: Optional[int] = None  # the lcore of the replica's connection
    stages: Sequence[tuple[str, float]] = ()  # the utilisation of each serial stage
    backlogs: Sequence[tuple[str, float]] = ()  # the share of the new log that each of its readers has not consumed
    generator_output: object = None


class Verdict(NamedTuple):
    limit: str
    evidence: str


class Outcome(NamedTuple):
    best: Optional[Trial]  # the highest rate that met the limit
    beyond: Optional[Trial]  # the lowest that did not

    @property
    def rate(self) -> float:
        return self.best.rate if self.best else 0


def packet_count(payload: float, mtu: int) -> int:
    return math.ceil(payload / (mtu - HEADER_BYTES))


def wire_limit(mbits: float, mtu: int, pipeline: int, sizes: tuple[float, float, float]) -> float:
    """Returns the requests per second that fill the server's link in either direction, not counting pure ACKs.

    sizes has the bytes of a request, of its reply, and of the replication stream for it, which travels in full packets."""
    request, reply, stream = sizes
    overhead = HEADER_BYTES + FRAMING_BYTES
    ingress, egress = (size + packet_count(size * pipeline, mtu) * overhead / pipeline for size in (request, reply))
    egress += stream * (1 + overhead / (mtu - HEADER_BYTES))
    return mbits * 1e6 / 8 / max(ingress, egress, 1)


def meets(trial: Trial, p99_us: float) -> bool:
    return (trial.p99_us <= p99_us and trial.rate > 0 and trial.unanswered <= BACKLOG_TOLERATED and
            all(share <= BACKLOG_TOLERATED for _, share in trial.backlogs))


def search(run: Callable[[int], Trial], peak: float, p99_us: float, steps: int) -> Outcome:
    """Bisects the offered rate in `steps` trials. The closed-loop rate `peak` is a starting point, not a bound."""
    best: Optional[Trial] = None
    beyond: Optional[Trial] = None
    rate = 0.8 * peak
    for _ in range(steps):
        trial = run(max(1, round(rate)))
        if meets(trial, p99_us):
            best = trial
        else:
            beyond = trial
        if best and beyond:
            rate = (best.offered + beyond.offered) / 2
        else:
            rate *= 1.4 if best else 0.4
    return Outcome(best, beyond)


def lcores_limit(trial: Trial) -> Verdict:
    """Judges a server whose cores were all busy. Each TX burst rings a doorbell, so small ones can exhaust PCIe first."""
    text = f"the server's cores were {mean(trial.busy):.0%} busy"
    if not trial.burst_packets:
        return Verdict(LCORES, text)
    text += f", with {trial.burst_packets:.1f} packets per TX burst"
    if trial.burst_requests < SMALL_BURST:
        return Verdict(UNDETERMINED, text + "; larger batches would have fitted, so the port or PCIe may be the limit")
    return Verdict(LCORES, text)


def server_limit(trial: Trial) -> Optional[Verdict]:
    """Returns the saturated part of the server, if there is one."""
    for stage, share in trial.stages:
        if share >= SATURATED:
            return Verdict(SERIAL, f"{stage} was {share:.0%} busy")
    if not trial.busy or max(trial.busy) < SATURATED:
        return None
    top, average = max(trial.busy), mean(trial.busy)
    if top < UNEVEN * average:
        return lcores_limit(trial)
    index = trial.busy.index(top)
    load = trial.commands[index] / max(mean(trial.commands), 1)
    text = f"one core was {top:.0%} busy (mean {average:.0%}) with {load:.2f} times the mean number of commands"
    if load >= UNEVEN and (index != trial.sender or top / average < UNEVEN * load):
        return Verdict(RSS if trial.rss else IMBALANCE, text)
    if index == trial.sender:
        return Verdict(SERIAL, text + ", and sent the replication stream")
    return Verdict(UNDETERMINED, text)


def name_limit(trial: Trial, p99_us: float) -> Verdict:
    """Names the limit of a closed-loop trial, or of one that did not meet the latency limit."""
    wire = trial.rate / trial.wire_rate if trial.wire_rate else 0
    if SATURATED <= wire <= 1.15:  # a higher share disproves the link's speed
        return Verdict(WIRE, f"the traffic filled {wire:.0%} of the link")
    for stage, share in trial.backlogs:
        if share > BACKLOG_TOLERATED:
            return Verdict(SERIAL, f"{stage} fell behind by {share:.0%} of the writes")
    # A loop that batches is always busy long before it is saturated, so keeping the schedule clears the generator.
    punctual = trial.offered > 0 and trial.generator_late_us < min(p99_us, trial.p99_us) / 4
    server = server_limit(trial)
    generator = ""
    if trial.generator_busy >= SATURATED and not (server and punctual):
        generator = f"the generator was {trial.generator_busy:.0%} busy"
    elif trial.offered and trial.generator_late_us > max(p99_us, trial.p99_us) / 2:
        generator = f"the generator itself sent requests {trial.generator_late_us / 1000:.1f} ms late at p99"
    elif trial.generator_drops >= 0.001:
        generator = f"the generator dropped {trial.generator_drops:.1%} of the packets"
    if server:
        return Verdict(UNDETERMINED, f"{server.evidence}, but {generator}") if generator else server
    if generator:
        return Verdict(GENERATOR, generator)
    if trial.retransmitted >= 0.01 and not trial.server_drops:
        return Verdict(WIRE, f"{trial.retransmitted:.1%} of the packets were retransmitted, far more than the ports dropped")
    busiest = max([0.0, *trial.busy, *(share for _, share in trial.stages)])
    return Verdict(UNDETERMINED, f"nothing measured was saturated: server {busiest:.0%}, generator "
                   f"{trial.generator_busy:.0%}, " + (f"link {wire:.0%}" if wire else "link speed unknown") +
                   (f"; {trial.burst_packets:.1f} packets per TX burst" if trial.burst_packets else "") +
                   (f"; a server thread waited {trial.preempted:.0%} of the time for a CPU" if trial.preempted > 0.1 else "") +
                   (f"; the server's port dropped {trial.server_drops} packets" if trial.server_drops else ""))


def explain(outcome: Outcome, peak: Trial, p99_us: float) -> Verdict:
    """Names the limit of a search. The closed loop counts as evidence only if the search came close to its rate."""
    if not outcome.beyond:
        return Verdict(UNDETERMINED, "every rate that the search tried met the latency limit")
    verdict, at_peak = name_limit(outcome.beyond, p99_us), name_limit(peak, p99_us)
    close = 0.7 * peak.rate <= (outcome.rate + outcome.beyond.offered) / 2 <= 1.25 * peak.rate
    if outcome.best and close and verdict.limit == UNDETERMINED != at_peak.limit:
        return Verdict(at_peak.limit, "in a closed loop at a similar rate, " + at_peak.evidence)
    return verdict
