"""Starts the servers of one Setup, and runs the generator against them."""
import argparse
import json
import re
import secrets
import time
from typing import Any, Callable

from benchmark_evidence import LOG_IN_FLIGHT, Interval, Link, info_number, make_trial, small_page_roles
from benchmark_machine import Machine
from benchmark_options import Failure, Workload
from benchmark_plan import Setup
from benchmark_search import Trial

SLOTS = 16384
WAIT_SECONDS = 120


def cpu_ranges(cpus: list[int]) -> str:
    return ",".join(map(str, cpus)) if len(cpus) > 1 else f"{cpus[0]}-{cpus[0]}"  # a single number would be a count


def port_directives(machine: Machine, lcores: int) -> list[str]:
    lines = [f"nic {machine.nic}", f"lcores {cpu_ranges(machine.cpus[:lcores])}"]
    if machine.nic != "kernel":
        return lines + [f"ip {machine.ip}", f"mtu {machine.options.mtu}"]
    return lines + [f"bind {machine.ip.split('/')[0] or '127.0.0.1'}"]


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"waited {WAIT_SECONDS} s in vain for {what}")
        time.sleep(0.05)


class Servers:
    def __init__(self, setup: Setup, machines: dict[str, Machine], options: argparse.Namespace) -> None:
        self.setup, self.options = setup, options
        self.server, self.client = machines["server"], machines["client"]
        self.replica = machines["replica"] if setup.replica else None
        self.ip = (options.peer_ip if setup.peer and options.peer_ip else self.server.ip).split("/")[0]
        self.names = [f"shard{index}" for index in range(setup.lcores)] if setup.sharded else ["server"]
        self.connections = max(options.connections * (1 if setup.sharded else setup.lcores), len(self.client.cpus))
        self.password = secrets.token_hex(16)
        self.link = Link(0, options.mtu, False)
        self.small_pages: set[str] = set()  # the roles whose DPDK port had no hugepages in a trial

    def ask(self, name: str, *words: object) -> str:
        return self.server.call("ask", name, self.password, words)

    def sample(self) -> list[dict[str, Any]]:
        sections = ["stats"] if self.setup.peer else ["stats", "persistence", "replication", "slotwire"]
        samples = self.server.call("sample", self.names, self.password, sections)
        return samples + (self.replica.call("sample", ["replica"], self.password, sections) if self.replica else [])

    def launch(self, machine: Machine, name: str, cpus: list[int], lines: list[str]) -> None:
        # The connections of the previous trial may still be closing.
        lines = [f"maxclients {max(10000, 2 * self.connections)}", *lines]
        # These come last, so that no --directive moves the server out of the agent's control.
        lines = [*lines, "dir .", 'pidfile ""', 'save ""', 'logfile ""', "daemonize no", "unixsocket socket",
                 f"requirepass {self.password}", ""]
        machine.call("start", name, [self.setup.peer or "slotwire", "./conf"], cpus, {"conf": "\n".join(lines)})
        wait_for(f"the {name} to start", lambda: machine.call("ready", name, self.password))

    def start_node(self, machine: Machine, lines: list[str]) -> None:
        lines = [*self.options.directive, *port_directives(machine, self.setup.lcores), *lines,
                 "repl-diskless-sync-delay 0", f"appendonly {'yes' if self.setup.aof else 'no'}"]
        self.launch(machine, machine.role, machine.cpus[:self.setup.lcores] + machine.spare, lines)

    def start_shards(self) -> None:
        port, count = self.options.port, len(self.names)
        for index, name in enumerate(self.names):
            self.launch(self.server, name, [self.server.cpus[index]],
                        [f"bind {self.ip}", f"port {port + index}", "cluster-enabled yes", f"cluster-announce-ip {self.ip}"])
            self.ask(name, "CLUSTER", "SET-CONFIG-EPOCH", index + 1)
            self.ask(name, "CLUSTER", "ADDSLOTS", *range(SLOTS * index // count, SLOTS * (index + 1) // count))
            for earlier in range(index):
                self.ask(name, "CLUSTER", "MEET", self.ip, port + earlier)
        wait_for("the shards to form a cluster",
                 lambda: all("cluster_state:ok" in self.ask(name, "CLUSTER", "INFO") for name in self.names))

    def start(self) -> None:
        port, lcores = self.options.port, self.setup.lcores
        if self.setup.sharded:
            self.start_shards()
        elif self.setup.peer:
            self.launch(self.server, "server", self.server.cpus[:lcores],
                        [f"bind {self.ip}", f"port {port}", f"io-threads {lcores}", "io-threads-do-reads yes"])
            self.server.call("pin_io_threads", "server", self.server.cpus[:lcores])
        else:
            self.start_node(self.server, [f"port {port}"])
        self.prove_identity()
        if self.replica:
            self.start_node(self.replica, [f"port {port + 1}", f"replicaof {self.ip} {port}", f"masterauth {self.password}"])
            wait_for(f"the replica to connect to {self.ip}:{port}", self.drained)
        self.link = self.find_link()

    def prove_identity(self) -> None:
        """Sends PINGs through the generator's port, and checks on the Unix socket that our process executed them.

        Every later connection must authenticate with the random password too, which any other server rejects."""
        problem = f"cannot confirm that {self.ip}:{self.options.port} is the server of this run, so nothing was written"
        try:
            self.generate(["--command", "ping", "--seconds", 0.2, "--connections", len(self.client.cpus)], 0)
        except Failure as failure:
            raise Failure(f"{problem}. Check the addresses, the cable and the firewall. Cause, {failure}")
        if not re.search(r"cmdstat_ping:calls=[1-9]", self.ask(self.names[0], "INFO", "commandstats")):
            raise Failure(f"{problem}: that process received none of the generator's PINGs")

    def find_link(self) -> Link:
        links = [self.client.call("link", self.ip)] if self.client.nic == "kernel" else []
        if self.setup.peer or self.server.nic == "kernel":
            links.append(self.server.call("link", self.ip))
        speeds = [0] if self.server.shares_network(self.client) else [link["mbits"] for link in links]
        mtus = [link["mtu"] for link in links] + [self.options.mtu] * (self.client.nic != "kernel")
        return Link(min(filter(None, speeds), default=0), min(filter(None, mtus), default=self.options.mtu),
                    self.replica is not None and not self.replica.shares_network(self.server))

    def link_under_load(self, node: dict[str, Any]) -> Link:
        """Adds what a DPDK node reports. On a direct cable, it has a link only while the generator runs."""
        mbits = min(filter(None, (self.link.mbits, info_number(node, "link_speed_mbps"))), default=0)
        return self.link._replace(mbits=self.options.link_mbits or mbits,
                                  mtu=min(self.link.mtu, int(info_number(node, "port_mtu")) or self.link.mtu))

    def drained(self) -> bool:
        node, *others = self.sample()
        return info_number(node, "aof_buffer_length") < LOG_IN_FLIGHT and all(
            replica["info"].get("master_link_status") == "up" and
            info_number(node, "master_repl_offset") <= info_number(replica, "slave_repl_offset") for replica in others)

    def generate(self, arguments: list[object], seconds: float) -> tuple[str, list[Interval]]:
        """Runs the generator. With --json, returns that text and the servers' counters for the measured interval."""
        client = self.client
        words = ["slotwire-loadgen", "--nic", client.nic, "--lcores", cpu_ranges(client.cpus), "--server", self.ip,
                 "--port", self.options.port, "--pass-file", "password", *arguments]
        if client.nic != "kernel":
            words += ["--ip", client.ip, "--mtu", self.options.mtu]
        client.call("start", "generator", list(map(str, words)), client.cpus + client.spare, {"password": self.password})
        marks = ["loadgen measuring", "loadgen measured"] if "--json" in arguments else []
        deadline, output, samples = time.monotonic() + seconds + WAIT_SECONDS, "", []
        while (text := client.call("read")) is not None:
            output += text
            while marks and marks[0] in output:
                marks.pop(0)
                samples.append(self.sample())
            if not text:
                self.server.call("find", "slotwire")  # detects a lost connection during a long trial
            if time.monotonic() > deadline:
                raise Failure(f"the generator did not finish within {seconds + WAIT_SECONDS:.0f} s")
        result = client.call("file", "generator", "result")
        client.call("stop")
        if marks:
            raise Failure("the generator exited before the end of its measurement")
        return result, [Interval(*pair) for pair in zip(*samples)]

    def data_arguments(self, workload: Workload) -> list[object]:
        return ["--keys", workload.keys or self.options.keys, "--value-bytes", workload.value_bytes,
                "--connections", self.connections, *["--cluster"] * self.setup.sharded]

    def fill(self, workload: Workload) -> None:
        for name in self.names:
            self.ask(name, "FLUSHALL", "ASYNC")
        self.generate([*self.data_arguments(workload), "--fill", "--pipeline", 16 if workload.value_bytes < 1024 else 1,
                       *(["--each", "--command", workload.fill] if workload.fill else [])], self.options.keys / 10000)
        # A read of an empty collection is fast, and counts as neither an error nor a miss.
        expected, found = workload.keys or self.options.keys, self.stored(workload)
        if found != expected:
            raise Failure(f"the server has {found} of the {expected} entries after the fill; check its memory limit")

    def stored(self, workload: Workload) -> int:
        keys = {name: int(self.ask(name, "DBSIZE")) for name in self.names}
        return sum(int(self.ask(name, *workload.size.split())) if workload.size else count
                   for name, count in keys.items() if count)

    def trial(self, workload: Workload, rate: int, seed: int) -> Trial:
        """Measures one offered rate, or a closed loop if it is 0."""
        options = self.options
        if self.setup.aof or self.replica:
            wait_for("the replica and the AOF to catch up", self.drained)
        text, intervals = self.generate(
            [*self.data_arguments(workload), "--command", workload.command, "--pipeline", workload.pipeline,
             "--seconds", options.seconds, "--warmup", options.warmup, "--seed", seed, "--json", "result",
             *(["--rate", rate] if rate else [])], options.seconds + options.warmup)
        try:
            output = json.loads(text)
        except ValueError:
            raise Failure("the generator's result is incomplete; check the free space for temporary files")
        for counter in "errors", "misses", "lost_connections":
            if output[counter]:
                raise Failure(f"the trial is invalid: the generator counted {output[counter]} {counter}")
        self.small_pages.update(small_page_roles(output, intervals, self.client.nic))
        return make_trial(output, intervals, self.setup, self.link_under_load(intervals[0].before), workload.pipeline)
