#!/usr/bin/env python3
"""Tests the installed slotwire-benchmark over a real sshd. It runs under tests/lib/with_sshd, and asserts no rates."""
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

work = Path(os.environ["WORK"])
data, report = work / "data", work / "report.html"
data.mkdir()
cpus = sorted(os.sched_getaffinity(0))[:2]


def start(*arguments, peer="none"):
    report.unlink(missing_ok=True)
    return subprocess.Popen(["slotwire-benchmark", "server", "--ssh", os.environ["SSH"], "--dir", data, "--report", report,
                             *"--seconds 0.1 --steps 1 --repeats 1 --keys 100 --connections 2 --lcores 1".split(),
                             "--peer", peer, "--client-cpus", str(cpus[0]), *arguments],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True,
                            env={**os.environ, "TMPDIR": str(data)})


def finish(process, status):
    output = process.communicate(timeout=200)[0]
    print(output, flush=True)
    assert process.returncode == status and "Traceback" not in output, process.returncode
    return output


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, (processes(), list(data.iterdir()))
        time.sleep(0.05)


def processes():
    """Returns the command lines of the agents and their children, by process ID."""
    found = {}
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(entry / "cwd").startswith(str(data)):
                found[int(entry.name)] = (entry / "cmdline").read_text()
    return found


def clean():
    return not processes() and not list(data.iterdir())


def points():
    return json.loads(re.search(r'<pre id="data">(.*?)</pre>', report.read_text(), re.S)[1])["points"]


def running(*arguments):
    process = start("--seconds", "300", "--workloads", "get", "--connections", "1", *arguments)
    wait_until(lambda: any("--json" in line for line in processes().values()))
    return process


def test_report():
    finish(start("--server-cpus", ",".join(map(str, cpus)), "--lcores", str(len(cpus)), "--workloads", "set,hot",
                 "--aof", "--replica", "local", "--link-mbits", "25000", peer="redis-server"), 0)
    assert clean()
    assert [point["workload"] for point in points()] == ["set", "hot", "set"] + ["set", "hot"] * len(cpus)
    for point in points():
        assert len(point["trials"]) == 3 and point["wire_rate"] > 0, point
    writes, reads, durable, *_ = (point["trials"] for point in points())
    assert any(trial["rate"] and sum(trial["busy"]) and sum(trial["commands"]) for trial in writes + reads + durable)
    assert len(durable[0]["stages"]) == len(durable[0]["backlogs"]) == 2
    assert "slotwire doctor for the server" in report.read_text() and "slotwire doctor for the client" in report.read_text()


def test_dpdk_port():
    """The node has a DPDK port and needs sudo. Two builds of a peer use the kernel's address, as the user of sudo."""
    work.chmod(0o711)
    for name, line in (("sudo", 'shift; SUDO_USER=nobody SUDO_UID=65534 SUDO_GID=65534 exec "$@"'),
                       ("other-build", '[ "$1" = --version ] || [ "$(id -u)" = 65534 ] && exec redis-server "$@"')):
        (work / "bin" / name).write_text(f"#!/bin/sh\n{line}\n")
        (work / "bin" / name).chmod(0o755)
    for line in ("link add wire1 type veth peer name wire1 netns server", "address add 10.78.2.2/24 dev wire1",
                 "link set wire1 up", "-n server link set wire1 up"):
        subprocess.run(["ip", *line.split()], check=True)
    finish(start(*"--sudo --server-nic af_packet:wire1 --server-ip 10.78.2.1/24 --peer-ip 10.78.0.1 --workloads get".split(),
                 "--peer", "other-build", peer="redis-server"), 0)
    assert clean() and len({point["series"] for point in points()}) == 3 and "STOP" not in report.read_text()


def test_one_machine():
    """An ordinary user gets vhost, kernel sockets and the peer. The directory's name is too long for a socket's address."""
    home = work / "home"
    deep = home / ("d" * 110)
    deep.mkdir(parents=True)
    work.chmod(0o711)
    for program in "slotwire", "slotwire-loadgen", "slotwire-benchmark":  # the build directory may be private
        shutil.copy(work / "bin" / program, home)
    for directory in home, deep:
        os.chown(directory, 65534, 65534)
    output = finish(subprocess.Popen(
        [home / "slotwire-benchmark", "--dir", deep, "--report", home / "report.html", "--peer", "redis-server",
         *"--seconds 0.1 --steps 1 --repeats 2 --keys 100 --connections 2 --lcores 1 --workloads get".split()],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, user=65534, group=65534, extra_groups=[], cwd=home), 0)
    shutil.copy(home / "report.html", report)
    vhost, kernel, peer = points()
    assert (vhost["path"], vhost["client"], vhost["wire_rate"]) == ("DPDK, vhost", "DPDK, virtio-user, 1 CPU", 0), vhost
    assert any(trial["rate"] and trial["rss"] and sum(trial["commands"]) for trial in vhost["trials"]), vhost
    assert kernel["path"] == peer["path"] == "kernel sockets, loopback" and kernel["client"] == peer["client"]
    assert len(vhost["rates"]) == len(vhost["peak_rates"]) == 2 and "Over vhost" in output
    assert not list(deep.iterdir())


def test_other_server():
    """From the client, the node's address leads to another server, which even accepts any password."""
    received = bytearray()

    def serve():
        with listener.accept()[0] as connection, contextlib.suppress(OSError):
            for line in connection.makefile("rb"):
                received.extend(line.upper())
                connection.sendall({b"AUTH": b"+OK\r\n", b"PING": b"+PONG\r\n"}.get(line.strip().upper(), b""))
    for where in [], ["-n", "server"]:
        subprocess.run(["ip", *where, "address", "add", "10.78.1.1/32", "dev", "lo"], check=True)
    with socket.create_server(("10.78.1.1", 7379)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        assert "received none of the generator's PINGs" in finish(start("--server-ip", "10.78.1.1"), 1)
    assert set(re.findall(rb"\*\d+\r\n\$\d+\r\n(\w+)\r", received)) == {b"AUTH", b"PING"}
    assert clean() and not report.exists()


def test_ctrl_c():
    process = start("--repeats", "2")
    wait_until(report.exists)
    os.killpg(process.pid, signal.SIGINT)
    finish(process, 3)
    assert clean() and points() and "This report is incomplete" in report.read_text()


def test_killed():
    process = running()
    process.kill()
    finish(process, -signal.SIGKILL)
    wait_until(clean)


def test_lost_connection():
    """The server sees no FIN or RST, so only the missing heartbeats can end its processes."""
    process = running("--timeout", "4")
    subprocess.run("ip rule add ipproto tcp dport 22 blackhole".split(), check=True)
    assert "lost the connection to server" in finish(process, 1)
    wait_until(clean)


for test in (test_report, test_dpdk_port, test_one_machine, test_other_server, test_ctrl_c, test_killed,
             test_lost_connection):
    print("==", test.__name__, flush=True)
    test()
