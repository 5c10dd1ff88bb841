"""The checks of the acceptance test."""
import argparse
import binascii
import ipaddress
import os
import random
import re
import resource
import socket
import statistics
import time
from typing import Dict, Iterable, List, Optional, Set, Tuple

from tools.accept.client import ATTEMPTS, KB, MB, Address, Connection, Network, Word, encode, printable
from tools.accept.problems import ERROR_COUNTERS, FALLBACK_FIELDS, REMEDY_MTU, REMEDY_PATH, REPORT_IT
from tools.accept.problems import NoRoute, OutOfTime, Problem, Refusal, Skip, Stall

SLOTS = 16384
BURST_CONNECTIONS = 500
WAKE_SAMPLES = 11
BLACK_HOLES = "tcp_pmtu_black_holes"
OFFLOADS = {0x1: "checksums", 0x2: "TSO", 0x8: "multi-segment TX", 0x20: "RSS hash", 0x40: "RSS", 0x80: "scattered RX"}

Info = Dict[str, str]


def parse_info(reply: bytes) -> Info:
    return dict(re.findall(r"^(\w+):(.*)$", printable(reply), re.M))


def number(info: Info, name: str) -> int:
    """Returns a field's value, or 0 if the node does not have it."""
    return int(info[name]) if info.get(name, "").isdigit() else 0


def key_slot(key: str) -> int:
    tag = re.match(r"[^{]*\{([^}]+)\}", key)
    return binascii.crc_hqx(os.fsencode(tag.group(1) if tag else key), 0) % SLOTS


def boundaries(mss: int) -> List[int]:
    """Returns the lengths at which a message needs another segment, mbuf, TLS record, TSO packet or window."""
    segments = [mss * count for count in (1, 2, 3, 10, 65000 // mss)]
    mbufs = [2 * KB * count for count in (1, 2, 4, 8, 16, 32)]
    return segments + mbufs + [2 * KB - 66, 2 * KB - 86, 64 * KB - 66, 64 * KB - 86]  # less the headers


class Acceptance:
    """The checks. Each returns what it has verified, or raises a Problem."""

    def __init__(self, options: argparse.Namespace, address: Address) -> None:
        self.options, self.address = options, address
        self.network = Network(options)
        self.before: Info = {}  # empty if the user may not run INFO
        self.after: Info = {}
        self.counter_names: List[str] = []
        self.echo = "ECHO"
        self.largest: int = options.max_size
        self.stores = False  # values travel by SET and GET, not by ECHO
        self.slots: Set[int] = set(range(SLOTS))
        self.key_prefix = options.prefix + os.urandom(8).hex() + ":"
        self.key_count = 0
        self.keys: Set[str] = set()  # those that may exist
        self.second: Optional[Address] = None

    def need_info(self) -> None:
        if not self.before:
            raise Skip("the user may not run INFO", "Grant it +info.")

    def need_port(self, remedy: str = "Check the host's interface with ip -s link.") -> None:
        if self.before.get("port_driver") == "kernel":
            raise Skip("the node uses the host's network (nic kernel)", remedy)

    def identify(self) -> str:
        try:
            self.network.ask(self.address, "ECHO", "")
        except Refusal as refusal:
            if not re.search("NOPERM|unknown command", refusal.what):
                raise
            self.echo = "PING"  # which also returns its argument
            self.network.ask(self.address, "PING", "")
        try:
            reply = self.network.ask(self.address, "INFO")
        except Refusal:
            return "the server answers, but does not identify itself without INFO"
        except Stall as stall:
            raise Problem(f"INFO, the first long reply: {stall.what}", f"{REMEDY_MTU} Otherwise: {stall.remedy}")
        info = parse_info(reply)
        if not {"slotwire_version", "port_driver"} & info.keys():  # a faulty NIC may have damaged one
            product = "Valkey" if "valkey_version" in info else "Redis"
            raise Problem(f"the server is {product}, not slotwire", "Give the address in the node's ip directive.")
        self.before, self.counter_names = info, list(parse_info(reply.partition(b"# Slotwire")[2]))
        if number(info, "maxmemory"):  # maxmemory-clients is usually a share of it
            self.largest = min(self.largest, max(number(info, "maxmemory") // 32, KB))
        return f"slotwire {info.get('slotwire_version')}, driver {info.get('port_driver')}, lcores {info.get('lcores')}"

    def check_link(self) -> str:
        self.need_info()
        self.need_port()
        if number(self.before, "duplicate_addresses"):
            raise Problem("the node has a duplicate address", ERROR_COUNTERS["net_address_conflicts"])
        if number(self.before, "bond_degraded"):
            raise Problem("a member of the bond carries no traffic", "See bond_member0 and bond_member1 in the report.")
        caps = int(self.before.get("port_caps", "0"), 16)
        offloads = ", ".join(name for bit, name in OFFLOADS.items() if caps & bit) or "none"
        speed = number(self.before, "link_speed_mbps")
        return (f"{speed} Mbit/s, " if speed else "") + f"MTU {self.before.get('port_mtu')}, offloads: {offloads}"

    # ---- keys ----

    def new_key(self) -> str:
        for _ in range(20 * SLOTS):
            self.key_count += 1
            key = f"{self.key_prefix}{self.key_count:08}"
            if key_slot(key) in self.slots:
                return key
        raise Skip("the node does not own the slot of --prefix", "Remove the hash tag from the prefix.")

    def owned_slots(self) -> Set[int]:
        nodes = printable(self.network.ask(self.address, "CLUSTER", "NODES"))
        mine = " ".join(next((line.split()[8:] for line in nodes.splitlines() if "myself" in line), []))
        slots: Set[int] = set()
        for first, last in re.findall(r"(?:^| )(\d+)(?:-(\d+))?", mine):
            slots.update(range(int(first), min(int(last or first) + 1, SLOTS)))
        return slots - {int(slot) for slot in re.findall(r"\[(\d+)->", mine)}

    def prepare_keys(self) -> None:
        info = self.before
        self.need_info()  # without it, the free memory is unknown
        if info.get("role") != "master":
            raise Skip("the node is a replica", "To test SET and GET too, test it while it is a primary.")
        # One value exists at a time, but replaced values are freed late, and a stalled lcore leaves its value behind.
        limit, needed = number(info, "maxmemory"), 8 * self.largest
        if limit and number(info, "used_memory") - number(info, "mem_not_counted_for_evict") + needed > limit * 0.98:
            raise Skip("the node is close to maxmemory", f"To test SET and GET too, free {needed // MB + 1} MB.")
        if number(info, "cluster_enabled"):
            self.slots = self.owned_slots()
            if not self.slots:
                raise Skip("the node owns no slots", "To test SET and GET too, assign it a slot.")
        key = self.new_key()
        self.network.ask(self.address, "DEL", key)  # nothing is written unless it can be deleted
        self.network.ask(self.address, "GET", key)
        self.keys.add(key)
        self.network.ask(self.address, *self.set_command(key, b""))

    def check_keys(self) -> str:
        try:
            self.prepare_keys()
        except (Skip, Refusal) as reason:
            raise Skip(f"{reason.what}; the checks use {self.echo} instead of keys", reason.remedy)
        self.stores = True
        return f"the checks use SET and GET on {self.key_prefix}*"

    def set_command(self, key: str, value: bytes) -> List[Word]:
        return ["SET", key, value, "EX", self.ttl()]

    def ttl(self) -> int:
        return int(30 * self.options.timeout) + 60

    def delete_keys(self) -> str:
        self.network.allow(ATTEMPTS)
        try:
            if self.keys:
                time.sleep(0.2)  # for a write that an lcore has received on an aborted connection
            for key in sorted(self.keys):
                self.network.ask(self.address, "DEL", key)
                self.keys.remove(key)
        except Problem as problem:
            raise Problem(f"cannot delete {self.key_prefix}*: {problem.what}", f"They expire in {self.ttl()} s.")
        return "no key of the test remains"

    # ---- data integrity ----

    def transfer(self, connection: Connection, sizes: Iterable[int], pipelined: bool) -> int:
        """Sends a random value of each size to the node and back. Returns the number of values."""
        key = self.new_key() if self.stores else ""
        self.keys.update([key] if key else [])
        count = queued = 0
        for count, size in enumerate((size for size in sizes if 0 <= size <= self.largest), 1):
            value = os.urandom(size)
            steps: List[Tuple[List[Word], bytes, str]] = [([self.echo, value], value, self.echo)]
            if key:
                steps = [(self.set_command(key, value), b"OK", "SET"), (["GET", key], value, "GET")]
            for words, expected, name in steps:
                connection.request(words, expected)
                if not pipelined:
                    self.complete_step(connection, name, size)
            queued += size
            if queued >= self.largest:  # bounds the node's buffers for this client
                self.network.complete([connection])
                queued = 0
        if key:
            connection.request(["DEL", key])
        self.network.complete([connection])
        self.keys.discard(key)
        return count

    def complete_step(self, connection: Connection, name: str, size: int) -> None:
        try:
            self.network.complete([connection])
        except Problem as problem:
            problem.what = f"{name} of {size} bytes: {problem.what}"
            if isinstance(problem, Stall) and 500 < size <= self.mss(connection):  # all smaller values have passed
                problem.remedy = self.network.stall_remedy = REMEDY_MTU
            raise

    def mss(self, connection: Connection) -> int:
        return connection.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)

    def connect(self, address: Address, receive_buffer: int = 0) -> Connection:
        connection = self.network.open(address, receive_buffer)
        self.network.call(connection, [self.echo, "x"], b"x")
        return connection

    def edge_sizes(self, connection: Connection) -> List[int]:
        """Returns the sizes for which the value, the request or the reply ends next to a boundary."""
        sizes = set(range(65))  # frames that need padding
        for length in boundaries(self.mss(connection)):
            value = bytes(length)
            request = self.set_command(f"{self.key_prefix}{0:08}", value) if self.stores else [self.echo, value]
            for overhead in 0, len(encode(*request)) - length, len(f"${length}\r\n\r\n"):
                sizes.update(range(length - overhead - 1, length - overhead + 2))
        return sorted(sizes)

    def check_sizes(self, address: Address) -> str:
        connection = self.connect(address)
        large = [128 * KB - 1, 128 * KB + 1, 256 * KB, MB - 1, MB + 1]
        count = self.transfer(connection, self.edge_sizes(connection) + large + [self.largest], False)
        return f"{count} values of 0 to {self.largest} bytes returned intact (MSS {self.mss(connection)})"

    def check_pipeline(self, address: Address) -> str:
        sizes = [int(2 ** random.uniform(0, 17 if i % 8 == 0 else 11)) for i in range(2000)]
        return f"{self.transfer(self.connect(address), sizes, True)} pipelined values returned intact and in order"

    def check_slow_reader(self, address: Address) -> str:
        connection = self.connect(address, 32 * KB)
        connection.long_pause, connection.read_pause = min(0.5, self.options.timeout / 4), 0.002
        count = self.transfer(connection, [min(size, self.largest) for size in (MB, 100, 64 * KB, 256 * KB)], True)
        return f"{count} values returned intact through a closed and then a small window"

    # ---- lcores and connections ----

    def spare_connections(self) -> int:
        """Returns how many connections the test may open. It leaves half of the free ones to other clients."""
        free = number(self.before, "maxclients") - number(self.before, "connected_clients") if self.before else 200
        return max(1, min(free // 2, resource.getrlimit(resource.RLIMIT_NOFILE)[0] - 32, BURST_CONNECTIONS))

    def connect_lcores(self, address: Address) -> Dict[int, Connection]:
        """Returns a connection to each lcore. A hash of the source port selects the lcore."""
        self.need_info()
        count = number(self.before, "lcores")
        if count == 1:
            return {0: self.connect(address)}
        if count > self.spare_connections():
            raise Skip("there are too few free connections for all lcores", "Raise maxclients, or ulimit -n here.")
        found: Dict[int, Connection] = {}
        opened, stall = 0, None
        while len(found) < count and opened < 40 * count and not stall:
            batch = [self.network.open(address) for _ in range(min(4 * count, self.spare_connections() - len(found)))]
            opened += len(batch)
            for connection in batch:
                connection.request(["INFO", "connection"])
            try:
                self.network.complete(batch)
            except Stall as problem:
                stall = problem
            for connection in batch:
                info = parse_info(connection.reply)
                if not connection.expected and "connection_lcore" not in info:
                    raise Skip("this version does not report a connection's lcore", "Upgrade the node.")
                if connection.expected or found.setdefault(number(info, "connection_lcore"), connection) != connection:
                    connection.close()
        missing = ", ".join(str(lcore) for lcore in range(count) if lcore not in found)
        if stall:
            raise Stall(stall.what + (f"; no reply from lcore {missing}" if missing else ""), stall.remedy)
        if missing:
            raise Problem(f"none of {opened} connections reached lcore {missing}", "RSS is faulty. " + REPORT_IT)
        return found

    def check_lcores(self, address: Address) -> str:
        connections = self.connect_lcores(address)
        for lcore, connection in sorted(connections.items()):
            sizes = [length + step for length in [1] + boundaries(self.mss(connection)) for step in (-1, 0, 1)]
            try:
                self.transfer(connection, sizes + [min(MB, self.largest)], True)
            except Problem as problem:
                problem.what = f"lcore {lcore}: {problem.what}"
                raise
        return f"values of 0 to {min(MB, self.largest)} bytes returned intact on each of {len(connections)} lcores"

    def check_second_address(self) -> str:
        if self.options.second_address:
            candidates = [self.options.second_address]
        else:
            self.need_info()
            self.need_port("Give --second-address.")  # bind may have wildcards, names and loopback addresses
            listener = self.before.get("listener2" if self.options.context else "listener0", "")
            candidates = re.findall(r"bind=([^,]+)", listener)
            # Behind NAT, the node's own addresses may be those of other hosts here, which must not get the password.
            if self.address.ip not in [str(ipaddress.ip_address(ip)) for ip in candidates]:
                raise Skip(f"{self.address.ip} is not an address that the node reports", "Give --second-address.")
        addresses = [Address(ip, self.address.port) for ip in candidates]
        second = next((address for address in addresses if address.family != self.address.family), None)
        if second is None:
            raise Skip("the node has no such address", "To test both families, set ip and ip6.")
        try:
            reply = self.network.ask(second, *(["INFO", "server"] if self.before else [self.echo, ""]))
        except NoRoute as problem:  # only the second family is optional
            raise Skip(f"{second.ip}: {problem.what}", problem.remedy)
        except Problem as problem:
            problem.what = f"{second.ip}: {problem.what}"
            if problem.remedy == REMEDY_PATH:
                problem.remedy = f"Check the {second.family} routes and firewall. If ping works: {REPORT_IT}"
            raise
        if parse_info(reply).get("run_id") != self.before.get("run_id"):
            raise Problem(f"{second.ip} belongs to another server", "Give the node's address with --second-address.")
        self.second = second
        return f"the node also answers at {second.ip}"

    def check_wake_up(self) -> str:
        """An lcore that gets no RX interrupt finds a request at its next timer, up to 100 ms later."""
        try:
            connections = self.connect_lcores(self.address)
        except Skip:
            connections = {-1: self.connect(self.address)}
        samples: Dict[int, List[float]] = {lcore: [] for lcore in connections}
        slow = list(connections)
        for _ in range(3):  # more samples for slow lcores, so that a busy moment is no failure
            for _ in range(WAKE_SAMPLES if slow else 0):
                time.sleep(random.uniform(0.02, 0.12))
                for lcore in random.sample(slow, len(slow)):
                    start = time.monotonic()
                    self.network.call(connections[lcore], [self.echo, "x"], b"x")
                    samples[lcore].append((time.monotonic() - start) * 1000)
            fastest = min(min(times) for times in samples.values())
            slow = [lcore for lcore in slow if statistics.median(samples[lcore]) - fastest > self.options.wake_limit]
        worst = max(statistics.median(times) for times in samples.values())
        figures = f"median {worst:.1f} ms after an idle period, fastest reply {fastest:.1f} ms"
        if slow:
            where = "" if slow == [-1] else f"lcore {', '.join(map(str, sorted(slow)))}: "
            raise Problem(where + figures, "Set idle busy if the node's CPUs are free: RX interrupts are late or lost.")
        if self.before and self.read_info().get("lcore_sleeps") == self.before.get("lcore_sleeps"):
            raise Skip("no lcore has slept", "To test the wake-up, set idle adaptive and stop other clients.")
        return figures

    def check_burst(self) -> str:
        start = time.monotonic()
        connections = [self.network.open(self.second if self.second and i % 2 else self.address)
                       for i in range(self.spare_connections())]
        for connection in connections:
            value = os.urandom(100)
            connection.request([self.echo, value], value)
        self.network.complete(connections)
        return f"{len(connections)} simultaneous connections served in {time.monotonic() - start:.2f} s"

    # ---- counters ----

    def read_info(self) -> Info:
        return parse_info(self.network.ask(self.address, "INFO"))

    def increase(self, name: str) -> int:
        if name == "tcp_lost_segments":
            return self.increase("tcp_retransmitted_fast") + self.increase("tcp_retransmitted_after_timeout") - \
                self.increase("tcp_retransmits_needless")
        return max(0, number(self.after, name) - number(self.before, name))

    def check_uptime(self) -> str:
        self.need_info()
        time.sleep(1.2)  # the node samples the port's counters once per second
        self.network.allow(ATTEMPTS)
        info = self.read_info()
        if info.get("run_id") != self.before.get("run_id"):
            raise Problem("the node has restarted, or another one has taken its address", REPORT_IT)
        self.after = info
        return "the node has run throughout the test"

    def need_counters(self) -> None:
        self.need_info()
        self.need_port()
        if not self.after:
            raise Skip("the counters could not be read again", "Fix the failure above.")

    def check_fallbacks(self) -> str:
        self.need_counters()
        if not FALLBACK_FIELDS.keys() & self.after.keys():
            raise Skip("this version does not check its driver", "Upgrade the node.")
        active = [name for name in FALLBACK_FIELDS if number(self.after, name)]
        if active:
            shown = [name for name in active + ["port_offloads_refused"] if self.after.get(name)]
            raise Problem(", ".join(f"{name} {self.after[name]}" for name in shown),
                          " ".join([FALLBACK_FIELDS[name] for name in active] + [REPORT_IT]))
        return "none since the node started"

    def black_hole_recurs(self) -> bool:
        """Returns False if a long reply arrives in each family without a reduction of its segment size."""
        count = number(self.after, BLACK_HOLES)
        try:
            for _ in range(ATTEMPTS):
                for address in [self.address] + ([self.second] if self.second else []):
                    value = os.urandom(min(64 * KB, self.largest))
                    self.network.call(self.network.open(address), [self.echo, value], value)
                previous, count = count, number(self.read_info(), BLACK_HOLES)
                if count == previous:
                    return False
        except (OutOfTime, Stall):
            pass
        return True

    def check_errors(self) -> str:
        """The node also counts a black hole after 1.4 s without an ACK, which a busy CPU at either end can cause."""
        if not self.increase(BLACK_HOLES) or self.black_hole_recurs():
            return self.check_counters(ERROR_COUNTERS, 0)
        others = {name: remedy for name, remedy in ERROR_COUNTERS.items() if name != BLACK_HOLES}
        return (f"{self.check_counters(others, 0)}; {BLACK_HOLES} +{self.increase(BLACK_HOLES)} came from an outage "
                "of over a second, not from the MTU")

    def check_counters(self, remedies: Dict[str, str], share: float) -> str:
        """Fails if a counter has increased by more than this share of the packets."""
        self.need_counters()
        # The packet counters count a TSO packet once.
        packets = max(self.increase("net_rx_frames"), self.increase("net_tx_frames"),
                      self.increase("tcp_bytes_out") // (number(self.before, "port_mtu") or 1500))
        risen = {name: self.increase(name) for name in remedies if self.increase(name) > 0}
        excessive = [name for name in risen if risen[name] > share * packets]
        text = (", ".join(f"{name} +{count}" for name, count in risen.items()) or "none") + f" in about {packets} frames"
        if excessive:
            raise Problem(text, " ".join(sorted({remedies[name] for name in excessive})))
        return text
