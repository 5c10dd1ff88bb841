"""Tests slotwire-accept against the node at 10.77.0.1. accept.sh sets up each part. usage: accept.py PART [ARGUMENT]"""
import ast
import contextlib
import functools
import itertools
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import zipfile
from pathlib import Path

from tests.lib import resp
from tests.lib.mock_nic import configure

ROOT = Path(__file__).resolve().parents[3]
NODE = "10.77.0.1"
INTEGRITY = [f"IPv{family} {check}" for family in "46" for check in ("sizes", "pipeline", "slow reader", "lcores")]
COUNTERS = ["driver fallbacks", "errors", "drops"]
IN_VM = bool(os.environ.get("SLOTWIRE_IN_VM"))
TIMEOUT = "240" if IN_VM else "30"
SMALL = ["--max-size", "20000"]
PASSWORD = "correct horse"
PATIENCE_S = 240
IP_MINTTL = 21
# True reports about a machine that keeps a thread waiting: queues overflow, TCP retransmits, or a driver call is slow.
OVERLOAD = r"FAIL  (drops |driver fallbacks +port_driver_blocked_ms \d+\.)"

Client = functools.partial(resp.Client, timeout=PATIENCE_S)
directory = tempfile.TemporaryDirectory()
work = Path(directory.name)
# The command must work as a copy of one file.
program = shutil.copy(Path(os.environ.get("SLOTWIRE_BUILD", ROOT / "build"), "tools/accept/slotwire-accept"), work)


def spawn(command, env):
    process = subprocess.Popen(command, cwd=work, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    process.env = env
    return process


def start(*arguments, target=NODE, password=None):
    """The limits are raised, so that a busy machine fails no check. Later arguments override them."""
    command = [sys.executable, "-I", "-S", program, target, "--timeout", TIMEOUT, "--wake-limit", "5000", *arguments]
    return spawn(command, {"SLOTWIRE_PASSWORD": password} if password else {})


class Run:
    def __init__(self, *arguments, process=None, output="", **options):
        self.collect(process or start(*arguments, **options), output)

    def collect(self, process, output=""):
        self.process = process
        self.output = output + process.stdout.read()
        self.code = process.wait()
        print("$ slotwire-accept", *process.args[4:], f"\n{self.output}", flush=True)
        assert "Traceback" not in self.output
        self.lines = {line[6:23].strip(): line for line in self.output.splitlines() if re.match("PASS|FAIL|SKIP", line)}

    def names(self, verdict):
        return {name for name, line in self.lines.items() if line.startswith(verdict)}

    def lines_of(self, verdict):
        return [line for line in self.lines.values() if line.startswith(verdict)]

    def summary(self):
        """The failures come first, because the report of a failed test keeps only the start of a line."""
        return " | ".join(self.lines_of("FAIL") + self.lines_of("SKIP") + [f"exit code {self.code}"])

    def without_overload(self, expected=()):
        """Waits for a run that no overload has disturbed. A port that loses packets by itself never has one."""
        def is_undisturbed():
            failures = [self.lines[name] for name in self.names("FAIL") - set(expected)]
            if not failures or not all(re.match(OVERLOAD, line) for line in failures):
                return True
            self.collect(spawn(self.process.args, self.process.env))
            return False
        eventually(is_undisturbed, self.summary)
        return self

    def has(self, verdict, name, *patterns):
        line = self.lines.get(name, f"no line '{name}': {self.summary()}")
        assert line.startswith(verdict) and all(re.search(pattern, line) for pattern in patterns), (line, patterns)
        return self

    def passes(self, skipped=()):
        self.without_overload()
        assert self.code == 0 and not self.names("FAIL") and self.names("SKIP") == set(skipped), self.summary()
        assert {"IPv4 sizes", "connection burst", "cleanup"} <= self.names("PASS")
        return self

    def fails(self, name, *patterns, code=1):
        assert self.code == code, self.summary()
        return self.has("FAIL", name, *patterns)


def info(client, section):
    return dict(re.findall(r"^(\w+):(.*)\r$", client.call("INFO", section).decode(), re.M))


def ok(client, *words):
    assert (reply := client.call(*words)) == b"OK", (words, reply)


def eventually(condition, describe=lambda: "timeout"):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, describe()
        time.sleep(0.02)


def with_short_timeout(test, first):
    """Calls test(timeout), which waits for timeouts to expire. It gets a longer one if a healthy path was too slow."""
    for timeout in first, 10:
        try:
            return test(str(timeout))
        except AssertionError as error:
            if not re.search("no answer|out of time", str(error)):
                raise
    return test(TIMEOUT)


def count(client, field):
    return int(info(client, "slotwire")[field])


def test_port():
    with zipfile.ZipFile(program) as archive:
        assert "tools/accept/checks.py" in archive.namelist()
        for name in archive.namelist():
            ast.parse(archive.read(name), name, feature_version=(3, 6))
    node = Client(NODE)
    ok(node, "SET", "slotwire-accept:mine", "kept")
    keys = sorted(node.call("KEYS", "*"))
    ok(node, "CONFIG", "RESETSTAT")
    run = Run()
    if IN_VM:  # an emulated CPU cannot keep up with its NIC
        assert run.names("FAIL") <= {"drops"} and not run.names("SKIP"), run.summary()
    else:
        run.passes()
        # An lcore that does not run during the slow reader's pause sends no probe.
        eventually(lambda: count(node, "tcp_persist_probes") or not Run().passes(), lambda: "the window never closed")
    assert set(INTEGRITY) <= run.names("PASS"), run.summary()
    lcores = info(node, "slotwire")["lcores"]
    run.has("PASS", "IPv6 lcores", f"each of {lcores} lcores").has("PASS", "IPv4 sizes", "0 to 4194305 bytes")
    assert sorted(node.call("KEYS", "*")) == keys and node.call("GET", "slotwire-accept:mine") == b"kept"
    used = {name.removeprefix("cmdstat_") for name in info(node, "commandstats")}
    assert used - {"keys", "config|resetstat"} == {"echo", "info", "set", "get", "del"}, used
    report = next(work.glob("slotwire-accept-*.txt")).read_text()
    for pattern in (r"^slotwire_version:\d", r"^port_driver:\w", "^port_caps:0x", r"^tcp_bytes_out:\d+ \(\+\d{8,}\)",
                    "^PASS  cleanup"):
        assert re.search(pattern, report, re.M), pattern
    return run


def test_vhost():
    eventually(lambda: subprocess.run(["timeout", "5", "redis-cli", "-h", NODE, "ping"]).returncode == 0)
    test_port().has("PASS", "node", "vhost").has("PASS", "link", "TSO")


def test_wrong_targets():
    for arguments in [], ["127.0.0.1"], ["[::1]:7400"], [f"{NODE}:70000"], [NODE, "--pass-file", "missing"]:
        result = subprocess.run([sys.executable, program, *arguments], capture_output=True, text=True, cwd=work)
        assert result.returncode == 2 and "slotwire-accept: " in result.stderr and not result.stdout, result
    Run(target=f"{NODE}:6390").fails("node", "refused", "Check the port", code=2)
    Run("--timeout", "0.2", target="10.77.0.99").fails("node", "Check the address", code=2)
    Run(target=f"{NODE}:7000").fails("node", "Add --tls", code=2)
    redis = Client("127.0.0.1", 7400)
    ok(redis, "CONFIG", "SET", "protected-mode", "no")
    Run(target="10.77.0.254:7400").fails("node", "is Redis, not slotwire", code=2)
    assert "cmdstat_set" not in info(redis, "commandstats")


def test_access(certificates):
    test_wrong_targets()
    node = Client(NODE)
    Run(password=PASSWORD).fails("node", "has no password", code=2)
    ok(node, "CONFIG", "SET", "requirepass", PASSWORD)
    Run().fails("node", "NOAUTH", "--askpass", code=2)
    Run(password="wrong").fails("node", "WRONGPASS", "--askpass", code=2)
    (work / "password").write_text(PASSWORD + "\r\n")
    ok(node, "CONFIG", "SET", "maxclients", 100)
    tls = ["--cert", f"{certificates}/client.crt", "--key", f"{certificates}/client.key", "--pass-file", "password"]
    Run(*tls, "--cacert", f"{certificates}/other-ca.crt", target=f"{NODE}:7000").fails("node", "--cacert", code=2)
    tls += ["--cacert", f"{certificates}/ca.crt"]
    run = Run(*tls, "--max-size", "300000", "--report", "-", target="[fd77::1]:7000")
    assert set(INTEGRITY) <= run.passes().names("PASS") and "port_driver:" in run.output and PASSWORD not in run.output

    ok(node, "CONFIG", "SET", "maxclients", 10000)  # three tests run at once
    ok(node, "ACL", "SETUSER", "few", "on", ">few", "+ping")
    ok(node, "ACL", "SETUSER", "lab", "on", ">lab", "~lab:*", "+echo", "+info", "+set", "+get", "+del")
    ok(node, "ACL", "SETUSER", "keeper", "on", ">keeper", "~*", "+echo", "+info", "+set", "+get")
    few, lab, keeper = [start(*SMALL, "--user", user, "--prefix", "lab:", "--report", user, password=user)
                        for user in ("few", "lab", "keeper")]
    run = Run(process=few).passes(["link", "keys", "IPv4 lcores", "IPv6", "uptime", *COUNTERS])
    run.has("SKIP", "drops", r"\+info")
    Run(process=lab).passes().has("PASS", "keys", "lab:")
    Run(process=keeper).passes(["keys"]).has("SKIP", "keys", "NOPERM.*del")
    assert node.call("DBSIZE") == 0
    ok(node, "CONFIG", "SET", "requirepass", "")


def test_full_node(node):
    assert set(node.pipeline([("SET", f"{{b}}{i}", "v" * 100000) for i in range(100)])) == {b"OK"}
    memory = info(node, "memory")
    limit = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) + 200000
    ok(node, "CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru", "maxmemory-clients", "25%")
    Run().passes(["keys"]).has("SKIP", "keys", "close to maxmemory")
    assert node.call("DBSIZE") == 100 and info(node, "stats")["evicted_keys"] == "0"
    ok(node, "CONFIG", "SET", "maxmemory", 0, "maxmemory-clients", 0)


def test_signals(node):
    """The slow reader keeps its key for half a second, which a busy machine may miss; then it is tried again."""
    for signal_number in signal.SIGINT, signal.SIGTERM:
        keys = []
        while not keys:
            process = start(*SMALL)
            while process.poll() is None and not keys:
                process.send_signal(signal.SIGCONT)
                time.sleep(0.05)
                process.send_signal(signal.SIGSTOP)
                keys = node.call("KEYS", "slotwire-accept:*")
        assert node.call("TTL", keys[0]) != -1
        process.send_signal(signal_number)
        process.send_signal(signal.SIGCONT)
        assert Run(process=process).code == 3 and node.call("KEYS", "slotwire-accept:*") == []


def test_roles():
    primary, replica = Client(NODE), Client("10.77.0.2")
    for node in primary, replica:
        ok(node, "CONFIG", "SET", "maxclients", 100)
    ok(primary, "CLUSTER", "ADDSLOTS", 3300, 9000, 9001)  # {b} is in slot 3300
    eventually(lambda: b"cluster_state:ok" in primary.call("CLUSTER", "INFO"))
    empty = start(*SMALL, "--report", "empty", target="10.77.0.2")
    Run(*SMALL).passes().has("PASS", "keys", "SET and GET")
    Run(process=empty).passes(["keys"]).has("SKIP", "keys", "owns no slots")
    test_signals(primary)
    test_full_node(primary)
    ok(replica, "CLUSTER", "MEET", NODE, 6379)
    eventually(lambda: replica.call("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID")) == b"OK")
    eventually(lambda: info(replica, "replication").get("master_link_status") == "up")
    Run(*SMALL, target="10.77.0.2").passes(["keys"]).has("SKIP", "keys", "is a replica", "while it is a primary")


def test_lossy():
    # The kernel gives up a neighbour after three solicitations, which this link loses in one run of about 2,000.
    eventually(lambda: subprocess.run(["timeout", "5", "redis-cli", "-h", "fd77::1", "ping"]).returncode == 0)
    run = Run("--max-size", "70000").fails("errors", "checksum_bad", "Check the cable")
    run.fails("drops", "tcp_lost_segments", "switch")
    assert set(INTEGRITY) <= run.names("PASS"), run.summary()


def relay(source, sink, change):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(change(data))
    for end in source, sink:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)
    source.close()


def proxy(change):
    """Returns the address of a proxy that changes the node's replies, as a faulty NIC could after the checksum."""
    listener = socket.create_server(("10.77.0.254", 0), backlog=1000)

    def serve():
        while True:
            client, node = listener.accept()[0], socket.create_connection((NODE, 6379))
            for ends in (client, node, bytes), (node, client, change):
                threading.Thread(target=relay, args=ends, daemon=True).start()
    threading.Thread(target=serve, daemon=True).start()
    return "%s:%d" % listener.getsockname()


def test_outage(node):
    """A connection that gets no ACKs makes the node count a black hole, although the MTU is right."""
    ok(node, "CLIENT", "PAUSE", 1000 * PATIENCE_S, "WRITE")  # holds the run after its first INFO
    process = start(*SMALL, "--timeout", str(PATIENCE_S))
    first = process.stdout.readline()
    before = count(node, "tcp_pmtu_black_holes")
    with contextlib.closing(Client(NODE)) as deaf:
        deaf.sock.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 255)
        deaf.send("INFO")
        eventually(lambda: count(node, "tcp_pmtu_black_holes") > before)
        deaf.sock.setsockopt(socket.IPPROTO_IP, IP_MINTTL, 0)
        deaf.read()
    ok(node, "CLIENT", "UNPAUSE")
    Run(process=process, output=first).has("PASS", "errors", r"tcp_pmtu_black_holes \+\d+ came from an outage")


def test_hung_node(timeout):
    pid = int(subprocess.check_output([ROOT / "scripts/lab", "node", "1", "pid"]))
    with contextlib.closing(Client(NODE)) as node:
        ok(node, "CLIENT", "PAUSE", 1000 * PATIENCE_S, "WRITE")  # so that the run cannot pass before the signal
        process = start("--timeout", timeout, *SMALL)
        first = process.stdout.readline()
        os.kill(pid, signal.SIGSTOP)
        run = Run(process=process, output=first)
        os.kill(pid, signal.SIGCONT)
        ok(node, "CLIENT", "UNPAUSE")
    run.has("PASS", "node").fails("uptime", "no answer").has("SKIP", "drops", "could not be read")


def test_lost_route(timeout):
    """The client's own link fails during the run, which must not skip the remaining checks."""
    with contextlib.closing(Client(NODE)) as node:
        ok(node, "CLIENT", "PAUSE", 1000 * PATIENCE_S, "WRITE")  # so that the run cannot pass before the fault
        process = start("--timeout", timeout, *SMALL)
        first = process.stdout.readline()
        subprocess.run(["ip", "route", "add", "throw", NODE], check=True)
        run = Run(process=process, output=first)
        subprocess.run(["ip", "route", "del", "throw", NODE], check=True)
        ok(node, "CLIENT", "UNPAUSE")
    run.has("PASS", "node").fails("uptime", "this machine cannot connect")


def test_faults():
    node = Client(NODE)
    ok(node, "CONFIG", "SET", "maxclients", 40)
    delays = itertools.cycle([0.12, 0.12, 0])

    def change(data):
        if data == b"$1\r\nx\r\n":  # the probe of the wake-up check
            time.sleep(next(delays))
        return re.sub(rb"(?s)^(\$2048\r\n.{93})(.)", lambda m: m[1] + bytes([m[2][0] ^ 1]), data)
    run = Run(*SMALL, "--wake-limit", "15", target=proxy(change))
    run.fails("IPv4 sizes", "GET of 2048 bytes", "wrong from byte 93", "Do not use this NIC")
    run.fails("wake-up", "lcore 0: median", "idle busy").has("SKIP", "IPv6", "--second-address")
    assert node.call("DBSIZE") == 0
    test_outage(node)
    with_short_timeout(test_hung_node, 0.5)
    with_short_timeout(test_lost_route, 0.5)


def run_broken(fault, last, verify, first_timeout=1):
    """Runs the checks up to `last` with a fault of the mock NIC, repairs the NIC, interrupts the run and verifies it."""
    def attempt(timeout):
        configure("sw1", fault)
        output = ""
        while f"  {last:<17} " not in output:  # with a dead queue, all of the first connections may be lost
            process, output = start("--timeout", timeout, *SMALL), ""
            while f"  {last:<17} " not in output and (line := process.stdout.readline()):
                output += line
            assert f"  {last:<17} " in output or (process.wait() == 2 and "dead_queues" in fault), output
        configure("sw1", re.sub("=[^,]+", "=0", fault))
        process.send_signal(signal.SIGINT)
        run = Run(process=process, output=output)
        try:
            verify(run.has("PASS", "cleanup"))
        except AssertionError as error:  # the cause may be in an earlier line
            raise AssertionError(f"{error}: {run.summary()}") from error
    with_short_timeout(attempt, first_timeout)


def verify_dead_queue(run):
    run.has("FAIL", "IPv4 lcores", "no reply from lcore (0, )?1")
    assert all("a queue of its NIC" in line for line in run.lines_of("FAIL"))


def test_mock():
    """The fallbacks come last, because they last until the node restarts."""
    Run(*SMALL).passes().has("PASS", "node", "ixgbe")
    run_broken("corrupt=20", "IPv4 sizes", lambda run: run.has("FAIL", "IPv4 sizes", "corrupts data"))
    run_broken("drop_ip6=1", "IPv6",
               lambda run: run.has("FAIL", "IPv6", "fd77::1", "IPv6 routes").has("PASS", "IPv4 lcores"))
    run_broken("dead_queues=2", "IPv4 lcores", verify_dead_queue)

    configure("sw1", "prepare_refuses=tso4,lost_interrupts=1")
    run = Run(*SMALL).without_overload(["driver fallbacks"])
    run.fails("driver fallbacks", "port_offloads_refused tso4", "refuses offloads")
    run.fails("driver fallbacks", "port_interrupt_fallbacks", "idle busy")
    assert run.names("FAIL") == {"driver fallbacks"}, run.summary()
    node = Client(NODE)
    ok(node, "CLIENT", "PAUSE", 1000 * PATIENCE_S, "WRITE")  # holds the run after its first INFO
    process = start(*SMALL)
    first = process.stdout.readline()
    configure("sw1", "hung=1,burst=100")
    node.send("CLIENT", "UNPAUSE")
    run = Run(process=process, output=first).fails("errors", r"port_tx_stalls \+", "A transmit queue stalled")
    assert set(INTEGRITY) <= run.fails("drops", "port_rx_missed", "too slow or too few").names("PASS")


def test_mtu():
    """The node and this machine have jumbo frames, and the wire does not."""
    for interface in "sw1", "br0":
        subprocess.run(["ip", "link", "set", interface, "mtu", "9000"], check=True)
    run_broken("wire_mtu=3000", "IPv4 pipeline", lambda run: run.has("FAIL", "IPv4 pipeline", "same MTU")
               .has("FAIL", "IPv4 sizes", r"SET of \d{4} bytes", "same MTU"), first_timeout=3)  # INFO needs 1.4 s

    # Now only the node sends frames that are too long, and only over IPv6. It gets through with shorter ones.
    for route in [NODE, "advmss", "1460"], ["fd77::1", "advmss", "8940"]:
        subprocess.run(["ip", "route", "add", *route, "dev", "br0", "mtu", "1500"], check=True)
    ok(Client(NODE), "CONFIG", "SET", "maxclients", 40)
    configure("sw1", "wire_mtu=3000")
    run = Run(*SMALL).fails("errors", "tcp_pmtu_black_holes", "same MTU")
    assert set(INTEGRITY) <= run.names("PASS"), run.summary()


globals()["test_" + sys.argv[1]](*sys.argv[2:])
