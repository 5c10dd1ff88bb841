"""Starts the servers of one Setup, and runs the generator against them."""
import argparse
import json
import re
import secrets
import time
from typing import Any, Callable, NamedTuple

from tools.benchmark.evidence import LOG_IN_FLIGHT, Interval, Link, info_number, make_trial, small_page_roles
from tools.benchmark.machine import Machine
from tools.benchmark.options import Failure, Workload
from tools.benchmark.plan import Setup
from tools.benchmark.search import Trial
from tools.benchmark.text import counted

SLOTS = 16384
WAIT_SECONDS = 120


class Port(NamedTuple):
    """The port of a node or of the generator, and the CPUs of its lcores."""
    nic: str
    ip: str
    cpus: list[int]


def machine_port(machine: Machine, lcores: int) -> Port:
    return Port(machine.nic, machine.ip, machine.cpus[:lcores])


def setup_ports(setup: Setup, server: Machine, client: Machine, peer_ip: str) -> tuple[Port, Port]:
    """Returns the ports of the server and of the generator. The addresses over vhost exist on no network."""
    cpus = server.cpus[:setup.lcores]
    if setup.vhost:
        return (Port("vhost:vhost", "192.0.2.1/24", cpus),
                Port("virtio-user:../vhost", "192.0.2.2/24", client.cpus[:setup.lcores]))
    port = Port("kernel", peer_ip or server.ip, cpus) if setup.peer else machine_port(server, setup.lcores)
    return port, machine_port(client, len(client.cpus))


def cpu_ranges(cpus: list[int]) -> str:
    return ",".join(map(str, cpus)) if len(cpus) > 1 else f"{cpus[0]}-{cpus[0]}"  # a single number would be a count


def port_directives(port: Port, mtu: int) -> list[str]:
    lines = [f"nic {port.nic}", f"lcores {cpu_ranges(port.cpus)}"]
    if port.nic != "kernel":
        return lines + [f"ip {port.ip}", f"mtu {mtu}"]
    return lines + [f"bind {port.ip.split('/')[0] or '127.0.0.1'}"]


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
        self.server_port, self.client_port = setup_ports(setup, self.server, self.client, options.peer_ip)
        self.ip = self.server_port.ip.split("/")[0]
        self.names = [f"shard{index}" for index in range(setup.lcores)] if setup.sharded else ["server"]
        self.connections = max(options.connections * (1 if setup.sharded else setup.lcores), len(self.client_port.cpus))
        self.password = secrets.token_hex(16)
        self.link = Link(0, options.mtu, False)
        self.small_pages: set[str] = set()  # the roles whose DPDK port had no hugepages in a trial

    def labels(self) -> dict[str, str]:
        """Returns the names of the server's path and of the client, for the report."""
        def stack(port: Port) -> str:
            return "kernel sockets" if port.nic == "kernel" else f"DPDK, {port.nic.split(':')[0]}"
        loopback = not self.setup.vhost and self.server.shares_network(self.client)
        return {"path": stack(self.server_port) + ", loopback" * loopback,
                "client": f"{stack(self.client_port)}, {counted(len(self.client_port.cpus), 'CPU')}"}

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

    def start_node(self, machine: Machine, port: Port, lines: list[str]) -> None:
        defaults = ["hugepages no"] if self.setup.vhost else []  # so that the result does not depend on the host's
        defaults += ["appendfsync everysec", "aof-write-before-reply no"]
        lines = [*defaults, *self.options.directive, *port_directives(port, self.options.mtu), *lines,
                 "repl-diskless-sync-delay 0", f"appendonly {'yes' if self.setup.aof else 'no'}"]
        self.launch(machine, machine.role, port.cpus + machine.spare, lines)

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
            self.start_node(self.server, self.server_port, [f"port {port}"])
        if self.setup.vhost:
            self.client.call("symlink", self.server.facts["directory"] + "/server/vhost", "vhost")
        self.prove_identity()
        if self.replica:
            self.start_node(self.replica, machine_port(self.replica, lcores),
                            [f"port {port + 1}", f"replicaof {self.ip} {port}", f"masterauth {self.password}"])
            wait_for(f"the replica to connect to {self.ip}:{port}", self.drained)
        self.link = self.find_link()

    def prove_identity(self) -> None:
        """Sends PINGs through the generator's port, and checks on the Unix socket that our process executed them.

        Every later connection must authenticate with the random password too, which any other server rejects."""
        problem = f"cannot confirm that {self.ip}:{self.options.port} is the server of this run, so nothing was written"
        try:
            self.generate(["--command", "ping", "--seconds", 0.2, "--connections", len(self.client_port.cpus)], 0)
        except Failure as failure:
            raise Failure(f"{problem}. Check the addresses, the cable and the firewall. Cause, {failure}")
        if not re.search(r"cmdstat_ping:calls=[1-9]", self.ask(self.names[0], "INFO", "commandstats")):
            raise Failure(f"{problem}: that process received none of the generator's PINGs")

    def find_link(self) -> Link:
        if self.setup.vhost:
            return Link(0, self.options.mtu, False)
        links = [self.client.call("link", self.ip)] if self.client.nic == "kernel" else []
        if self.setup.peer or self.server.nic == "kernel":
            links.append(self.server.call("link", self.ip))
        speeds = [0] if self.server.shares_network(self.client) else [link["mbits"] for link in links]
        mtus = [link["mtu"] for link in links] + [self.options.mtu] * (self.client.nic != "kernel")
        return Link(min(filter(None, speeds), default=0), min(filter(None, mtus), default=self.options.mtu),
                    self.replica is not None and not self.replica.shares_network(self.server))

    def link_under_load(self, node: dict[str, Any]) -> Link:
        """Adds what a DPDK node reports. On a direct cable, it has a link only while the generator runs."""
        if self.setup.vhost:
            return self.link  # the driver makes up a speed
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
        client, port = self.client, self.client_port
        words = ["slotwire-loadgen", "--nic", port.nic, "--lcores", cpu_ranges(port.cpus), "--server", self.ip,
                 "--port", self.options.port, "--pass-file", "password", *arguments]
        if port.nic != "kernel":
            words += ["--ip", port.ip, "--mtu", self.options.mtu]
        client.call("start", "generator", list(map(str, words)), port.cpus + client.spare, {"password": self.password})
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
        if not self.setup.vhost:  # which is meant to use small pages
            self.small_pages.update(small_page_roles(output, intervals, self.client_port.nic))
        return make_trial(output, intervals, self.setup, self.link_under_load(intervals[0].before), workload.pipeline)
