#!/usr/bin/env python3
"""Tests metrics-port on the node's addresses and on the loopback. Runs in a lab of two nodes with two lcores each.
Node 1 starts first, and therefore has the port on the loopback."""
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import threading

from tests.lib.cluster import Failed, Ours, end_with, expect, within
from tests.lib.scrape import PORT, Metrics, get
from tests.lib.stock import info_fields

ONE, TWO = Ours(1), Ours(2)
LOOPBACK = "127.0.0.1"
BOTH = [ONE.host, LOOPBACK]
PATIENCE_S = 60
CONNECTIONS_MAX = 32
LINGERING_MAX = 32  # per lcore
TCP_CLOSE = 7
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000


def configure(node, *words):
    expect("CONFIG SET %s" % (words,), node.call("CONFIG", "SET", *words), b"OK")


def info(node):
    return info_fields(node.call("INFO", "everything"))


def connect(host):
    return socket.create_connection((host, PORT), timeout=PATIENCE_S)


def read_all(s):
    data = b""
    while chunk := s.recv(65536):
        data += chunk
    return data


def await_checks(host, healthz, readyz):
    """Waits for both checks to name these failures; "ok" stands for none."""
    def shows(path, failure):
        status, body = get(host, path)
        return status == (200 if failure == "ok" else 503) and body.startswith(failure)

    within(PATIENCE_S, "%s: /healthz %s, /readyz %s" % (host, healthz, readyz),
           lambda: shows("/healthz", healthz) and shows("/readyz", readyz))


# ---- the metrics ----

def sources(fields):
    """Returns how the help texts name these INFO fields: "used_memory", or "db keys" for a column of a row."""
    found = set()
    for name, value in fields.items():
        row = re.fullmatch(r"(cmdstat_|errorstat_|latency_percentiles_usec_).*|([a-z_]+)\d+", name)
        if row and "=" in value:
            found |= {"%s %s" % (row[1] or row[2], column.split("=")[0].replace(".", "_"))
                      for column in value.split(",")}
        elif not name.endswith("_human"):
            found.add(name)
    return found


def every_info_field(node):
    before, metrics, after = info(node), Metrics(node.host), info(node)
    sampled = {name for name, _ in metrics.samples}
    named = {match[1] for name, text in metrics.help.items()
             if name in sampled and (match := re.search(r"\(INFO (.*)\)$", text))}
    # These are the same quantities under another name.
    named |= {name.removeprefix("total_") for name in named} | {"uptime_in_days"}
    fields = sources(before) & sources(after)
    expect("INFO has hundreds of fields", len(fields) > 300, True)
    expect("INFO fields of %s without a metric" % node, fields - named, set())


def values_and_units():
    configure(ONE, "maxmemory", "1gb", "appendonly", "yes")
    ONE.pipeline([("SET", "key:%d" % i, "value", "EX", 1000) for i in range(5)] + [("GET", "missing")] * 3)
    ONE.call("LPUSH", "key:1", "x")
    # A fixed amount of work: time that passes between a script's time slices is not counted as its own.
    expect("a long script", ONE.call("EVAL", "local n = 0 for i = 1, 2e7 do n = n + 1 end return n", 0), 20000000)
    expect("REPLICAOF", TWO.call("REPLICAOF", ONE.host, 6379), b"OK")
    within(PATIENCE_S, "the replica is online", lambda: Metrics(TWO.host).value("master_link_up") == 1)
    for host in [ONE.host, "fd77::1", LOOPBACK, "::1"]:
        m = Metrics(host)
        expect("values at " + host,
               [m.value("maxmemory_bytes"), m.value("db_keys", db="0"), m.value("keyspace_misses_total"),
                m.value("command_calls_total", command="set"), m.value("errors_total", code="WRONGTYPE"),
                m.value("role_info", role="master"), m.value("replica_ip_info", replica="0", ip=TWO.host),
                m.value("aof_last_write_ok"), m.value("link_up"), m.value("link_speed_bytes_per_second")],
               [2**30, 5, 3, 5, 1, 1, 1, 1, 1, 0])
    busy = m.all("lcore_busy_seconds_total")
    expect("lcores", [labels for labels, _ in busy], [{"lcore": "0"}, {"lcore": "1"}])
    expect("busy time", 0.011 < sum(value for _, value in busy) < 2 * (m.value("uptime_seconds") + 1), True)
    expect("packets by queue", 0 < sum(value for _, value in m.all("queue_rx_packets_total")), True)
    buckets = [value for labels, value in m.all("command_duration_seconds_bucket") if labels["command"] == "set"]
    expect("buckets of SET", (buckets, buckets[-1]), (sorted(buckets), 5))
    expect("the script took more than 10 ms",
           [m.value("command_duration_seconds_bucket", command="eval", le=le) for le in ("0.01", "+Inf")] +
           [0.011 <= m.value("command_duration_seconds_sum", command="eval") < PATIENCE_S], [0, 1, True])
    every_info_field(ONE)
    every_info_field(TWO)


def labels_and_secrets():
    configure(ONE, "availability-zone", 'a"b\\c}é', "masterauth", "secret-1")
    expect("ACL SETUSER", ONE.call("ACL", "SETUSER", "secret-2", "on", ">secret-3"), b"OK")
    ONE.pipeline([("SET", "secret-4", "secret-5"), ("secret-6",), ("CLIENT", "SETNAME", "secret-7"),
                  ("AUTH", "secret-8", "secret-9"), ("PUBLISH", "secret-10", "x")])
    for code in [b'Q"\\:x=1,', b"\xff\xfe", b"A\nlink_up:0\n"]:
        ONE.call("EVAL", "return {err = ARGV[1] .. ' text'}", 0, code)
    m = Metrics(ONE.host)
    expect("escaped labels",
           [m.value("availability_zone_info", availability_zone='a"b\\c}%C3%A9'),
            m.value("errors_total", code='Q"\\_x=1,'), m.value("errors_total", code="%FF%FE"), m.value("link_up")],
           [1, 1, 1, 1])
    expect("secrets", re.findall(".*secret.*", m.text), [])


def certificate_expiry():
    def path(name):
        return os.path.join(os.environ["TLS_FOLDER"], name)

    def expiry(name):
        text = subprocess.check_output(["openssl", "x509", "-noout", "-enddate", "-in", path(name)], text=True)
        return ssl.cert_time_to_seconds(text.strip().split("=")[1])

    def shown():
        return {labels["certificate"]: value
                for labels, value in Metrics(ONE.host).all("tls_certificate_expiry_timestamp_seconds")}

    expect("without TLS", shown(), {})
    configure(ONE, "tls-port", 7000, "tls-cert-file", path("node.crt"), "tls-key-file", path("node.key"),
              "tls-client-cert-file", path("old.crt"), "tls-client-key-file", path("old.key"),
              "tls-ca-cert-file", path("ca.crt"))
    expect("expiry", shown(), {"server": expiry("node.crt"), "client": expiry("old.crt"), "ca": expiry("ca.crt")})
    configure(ONE, "tls-cert-file", path("old.crt"), "tls-key-file", path("old.key"))
    expect("after a reload", shown()["server"], expiry("old.crt"))
    configure(ONE, "tls-cert-file", path("client.crt"), "tls-key-file", path("client.key"))
    expect("a certificate that outlives its CA", shown()["server"], expiry("ca.crt"))


# ---- the server ----

def bad_requests(host):
    def status_line(request):
        with connect(host) as s:
            s.sendall(request)
            # A reset may follow the response, because the node does not read all of a bad request.
            return s.recv(12)

    for request, status in [(b"POST /metrics HTTP/1.1\r\nContent-Length: 1\r\n\r\nx", 405),
                            (b"GET /../etc/passwd HTTP/1.1\r\n\r\n", 404), (b"*1\r\n$8\r\nFLUSHALL\r\n", 400),
                            (b"\x16\x03\x01\x02\x00", 400), (b"GET /" + b"a" * 9000, 431)]:
        expect("%s: %.30r" % (host, request), status_line(request), b"HTTP/1.1 %d" % status)
    # /healthz fails while an lcore has not been scheduled for a second.
    within(PATIENCE_S, "%s: a query string is ignored" % host,
           lambda: status_line(b"GET /healthz?x HTTP/1.0\r\n\r\n") == b"HTTP/1.1 200")
    with connect(host) as s:
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in b"HEAD /metrics HTTP/1.1\r\n\r\n":
            s.sendall(bytes([byte]))
        s.shutdown(socket.SHUT_WR)
        expect("HEAD", bool(re.fullmatch(rb"HTTP/1.1 200 OK\r\n(.+\r\n)+\r\n", read_all(s))), True)
    with connect(host) as s:
        s.sendall(b"GET /metrics HTTP/1.1\r\n\r\n")  # and disconnects without reading


def many_connections(host):
    def connect_retrying():
        """An lcore refuses connections until the control thread has taken the previous ones."""
        within(PATIENCE_S, "a connection", lambda: idle.append(stack.enter_context(connect(host))) or True)

    idle = []
    dropped = Metrics(host).value("http_connections_dropped_total")
    with contextlib.ExitStack() as stack:
        for _ in range(3 * CONNECTIONS_MAX):
            connect_retrying()
        within(PATIENCE_S, "idle connections make way",
               lambda: Metrics(host).value("http_connections_dropped_total") >= dropped + 2 * CONNECTIONS_MAX)
    within(PATIENCE_S, "a scrape", lambda: Metrics(host))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        expect("concurrent scrapes", {m.value("link_up") for m in pool.map(Metrics, [host] * 8)}, {1})


def clients_that_never_close():
    def is_reset(s):
        return s.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_CLOSE

    def request():
        s = stack.enter_context(connect(ONE.host))
        s.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        expect("a response that ends with a FIN", read_all(s)[:9], b"HTTP/1.1 ")
        clients.append(s)
        return True

    clients, kept = [], 2 * LINGERING_MAX
    with contextlib.ExitStack() as stack:
        for _ in range(3 * kept):
            within(PATIENCE_S, "a request", request)
        # Without the limit, the node would reset them after 60 s.
        within(30, "the oldest are reset", lambda: sum(map(is_reset, clients)) >= len(clients) - kept)
        expect("the newest is kept", is_reset(clients[-1]), False)


def slow_clients_start():
    """Opens connections to node 2 that never finish their request, or never read their response."""
    silent, deaf = connect(TWO.host), socket.socket()
    silent.sendall(b"GET /metrics HTTP/1.1\r\n")
    deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
    deaf.connect((TWO.host, PORT))
    deaf.sendall(b"GET /metrics HTTP/1.1\r\n\r\n")
    return silent, deaf


def slow_clients_end(clients):
    within(PATIENCE_S, "both slow clients are dropped",
           lambda: Metrics(TWO.host).value("http_connections_dropped_total") >= 2)
    for client in clients:
        with client, contextlib.suppress(ConnectionResetError):
            client.settimeout(PATIENCE_S)
            read_all(client)
            raise Failed("a slow client was not reset")


def metrics_allow():
    routed = "10.99.0.1"
    subprocess.run(["ip", "addr", "add", routed + "/32", "dev", "lo"], check=True)
    expect("a routed client", get(ONE.host, "/metrics", source=routed)[0], 200)
    for mode in ["no", "yes"]:
        configure(ONE, "protected-mode", mode, "metrics-allow", "10.99.0.0/24")
        expect("routed, on-link and local clients with metrics-allow",
               [get(ONE.host, "/metrics", source=routed)[0]] + [get(host, "/metrics")[0] for host in BOTH],
               [200, 403, 200])
    configure(ONE, "metrics-allow", "", "protected-mode", "no")
    refusal = ONE.call("CONFIG", "SET", "port", PORT)
    expect("port cannot take metrics-port: %r" % refusal, b"metrics-port must differ" in refusal, True)


# ---- the health checks ----

def dead_link():
    changes = Metrics(LOOPBACK).value("link_changes_total")
    subprocess.run(["ip", "link", "set", "sw1", "down"], check=True)
    await_checks(LOOPBACK, "link:", "link:")
    within(PATIENCE_S, "/healthz/lcores ignores the link", lambda: get(LOOPBACK, "/healthz/lcores") == (200, "ok\n"))
    m = Metrics(LOOPBACK)
    expect("without a link", [m.value("link_up"), m.value("check_ok", check="link")], [0, 0])
    within(PATIENCE_S, "the log reports the link", lambda: b"tap:sw1: link is down" in ONE.lab("log"))
    subprocess.run(["ip", "link", "set", "sw1", "up"], check=True)
    await_checks(LOOPBACK, "ok", "ok")
    fields = info(ONE)
    expect("INFO", [fields["link_up"], int(fields["link_changes"])], ["1", changes + 2])


def stalled_lcore():
    def ptrace(request):
        return ctypes.CDLL(None).ptrace(ctypes.c_long(request), ctypes.c_long(thread), None, None) == 0

    thread = next(int(task.name) for task in pathlib.Path("/proc/%d/task" % ONE.pid()).iterdir()
                  if "worker" in (task / "comm").read_text())
    if not ptrace(PTRACE_SEIZE):
        print("not tested, because ptrace is not permitted: a stalled lcore")
        return
    try:
        ptrace(PTRACE_INTERRUPT)
        os.waitpid(thread, WAIT_ALL)
        await_checks(LOOPBACK, "lcores:", "lcores:")
        within(PATIENCE_S, "a stalled lcore", lambda: 1 in [value for _, value in Metrics(LOOPBACK).all("lcore_stalled")])
    finally:
        ptrace(PTRACE_DETACH)
    await_checks(LOOPBACK, "ok", "ok")


@contextlib.contextmanager
def restarting(node):
    """The lab waits until the node serves clients, so the start runs in a thread."""
    def start():
        with contextlib.suppress(Failed):  # the caller may kill the node
            node.start()

    node.kill()
    shutil.rmtree(node.file("appendonlydir"), ignore_errors=True)  # the AOF was on only by CONFIG SET
    starter = threading.Thread(target=start)
    starter.start()
    try:
        yield
    finally:
        starter.join()


def loading():
    with restarting(ONE):
        await_checks(LOOPBACK, "ok", "loading: the node has no data")
        within(PATIENCE_S, "CONFIG SET", lambda: ONE.call("CONFIG", "SET", "empty-primary-restart", "serve") == b"OK")
    await_checks(LOOPBACK, "ok", "ok")
    ONE.call("DEBUG", "POPULATE", 3000)
    configure(ONE, "key-load-delay", 100000, "empty-primary-restart", "serve")
    within(PATIENCE_S, "SAVE", lambda: ONE.call("SAVE") == b"OK")  # a snapshot for node 2 may be in progress
    expect("CONFIG REWRITE", ONE.call("CONFIG", "REWRITE"), b"OK")
    with restarting(ONE):
        await_checks(LOOPBACK, "ok", "loading: the node is loading")
        expect("the other readiness checks", [get(LOOPBACK, "/readyz/" + name)[0] for name in ("local", "shard")],
               [503, 503])
        expect("loading", Metrics(LOOPBACK).value("loading"), 1)
        ONE.kill()
    ONE.append("slotwire.conf", "key-load-delay 0")
    ONE.start()
    await_checks(ONE.host, "ok", "ok")


def user_names():
    expect("SETUSER", ONE.call("ACL", "SETUSER", "payroll", "max-connections=5"), b"OK")
    expect("the default", Metrics(ONE.host).value("user_max_connections", user="payroll"), 5)
    configure(ONE, "metrics-hide-users", "yes")
    assert "payroll" not in Metrics(ONE.host).text and "userstat_payroll" in info(ONE)
    configure(ONE, "metrics-hide-users", "no")
    ONE.call("ACL", "DELUSER", "payroll")


def main():
    slow = slow_clients_start()
    values_and_units()
    labels_and_secrets()
    user_names()
    certificate_expiry()
    for host in BOTH:
        bad_requests(host)
        many_connections(host)
    clients_that_never_close()
    metrics_allow()
    dead_link()
    stalled_lcore()
    # Until it has given up, node 2 would take the loopback from a restarting node 1.
    within(PATIENCE_S, "node 2 reports the busy port",
           lambda: TWO.lab("log").count(b"metrics-port: cannot listen on port") == 2)
    loading()
    slow_clients_end(slow)
    # The restart of node 1 causes a full resync, and a replica rejects REPLICAOF while it loads.
    within(PATIENCE_S, "REPLICAOF NO ONE", lambda: TWO.call("REPLICAOF", "NO", "ONE") == b"OK")


end_with(main)
