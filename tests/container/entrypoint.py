#!/usr/bin/env python3
"""The image's entry point: the choice of the port, protected mode, and the password."""
import os
import signal
import stat
from pathlib import Path

from tests.container.runtime import CONFIG, Container, own_image, stop
from tests.lib.cluster import end_with, expect
from tests.lib.resp import Client

PASSWORD = "a \"b\" 'c' \\n $d #é"


def start(image, *arguments, name="node", **options):
    node = Container(image, name, 1, arguments, **options)
    node.wait_for_log("Ready to accept")
    return node


def test_protected_mode(image):
    node = start(image)
    expect("a remote client", Client(node.ip).call("PING")[:6], b"DENIED")
    expect("a local client", node.exec("redis-cli", "set", "key", "kept").stdout, "OK\n")
    stop(node)
    node = start(image, "--protected-mode", "no")
    expect("a remote client after the opt-out", Client(node.ip).call("GET", "key"), b"kept")
    stop(node)


def test_root_and_abort(image):
    """Root replaces the snapshot of another user. The kernel ignores the signals that PID 1 sends to itself."""
    node = start(image, name="shared")
    expect("SAVE", node.exec("redis-cli", "save").stdout, "OK\n")
    stop(node)
    os.chown(node.volume, 12345, 12345)
    node = start(image, name="shared", user=0, capabilities="-all,+dac_override")
    expect("SAVE as root", node.exec("redis-cli", "save").stdout, "OK\n")
    os.kill(node.pid(), signal.SIGABRT)
    expect("the exit code after SIGABRT", (node.wait(), "BUG REPORT END" in node.log()), (134, True))


def test_password(image):
    image.write("/etc/secret", PASSWORD + "\r\n")
    for environment in ({"SLOTWIRE_PASSWORD": PASSWORD}, {"SLOTWIRE_PASSWORD_FILE": "/etc/secret"}):
        node = start(image, environment=environment)
        client = Client(node.ip)
        expect("without AUTH", client.call("PING")[:6], b"NOAUTH")
        expect("AUTH", client.call("AUTH", PASSWORD), b"OK")
        expect("masterauth", client.call("CONFIG", "GET", "masterauth")[1], PASSWORD.encode())
        command_line = Path(f"/proc/{node.pid()}/cmdline").read_text()
        expect("the password in ps", [word for word in ("requirepass", "$d", "\\x") if word in command_line], [])
        tool = Container(image, "tool", 2, ["redis-cli", "-h", node.ip, "ping"], environment)
        expect("another command", (tool.wait(), tool.log()), (0, "PONG\n"))
        stop(node)
    image.write("/etc/empty", "\n")
    for environment, message in (({"SLOTWIRE_PASSWORD_FILE": "/etc/empty"}, "is empty"),
                                 ({"SLOTWIRE_PASSWORD_FILE": "/etc/missing"}, "cannot read"),
                                 ({"SLOTWIRE_PASSWORD_FILE": "/etc/secret", "SLOTWIRE_PASSWORD": "a"}, "not both")):
        node = Container(image, "node", 1, [], environment)
        expect(message, (node.wait(), message in node.log()), (1, True))


def test_cluster_secret(image):
    node = start(image, "--cluster-enabled", "yes", name="secret", environment={"SLOTWIRE_CLUSTER_SECRET": "0123abcd" * 4})
    expect("the secret is required", "cluster_secret_required:1" in node.exec("redis-cli", "info", "cluster").stdout, True)
    stop(node)


def expect_settings(image, arguments, nic, ip, bind, **options):
    node = start(image, *arguments, name="ports", **options)
    words = node.exec("redis-cli", "config", "get", "nic", "ip", "bind").stdout.split("\n")
    expect(f"settings with {arguments}", dict(zip(words[::2], words[1::2])), {"nic": nic, "ip": ip, "bind": bind})
    stop(node)


def test_ports(image):
    kernel, packaged = ("kernel", "", "* -::*"), ("10.79.0.1/24", "127.0.0.1 -::1")
    raw = {"capabilities": "-all,+net_raw,+net_admin,+ipc_lock"}
    small = ["--hugepages", "no", "--packet-buffers", "8192"]
    image.write("/etc/port.conf", "NIC 'af_packet:eth0'")
    image.write("/etc/all.conf", "include po*.conf\r\n")
    expect_settings(image, ["--include", "/etc/all.conf", *small], "af_packet:eth0", *packaged, **raw)
    image.write("/etc/redis.conf", "dir /var/lib/slotwire\n")
    expect_settings(image, ["/etc/redis.conf"], *kernel)
    image.write("/etc/slotwire/slotwire.conf", CONFIG.replace("bind 127.0.0.1 -::1", "bind 127.0.0.1"))
    expect_settings(image, [], "kernel", "", "127.0.0.1")
    image.write("/etc/slotwire/slotwire.conf", CONFIG)
    os.mknod(image.root / "dev/net/tun", stat.S_IFCHR, os.makedev(10, 200))
    (image.root / "dev/net/tun").chmod(0o666)
    expect_settings(image, small, "tap:slotwire0,persist", *packaged, **raw)
    expect_settings(image, ["--nic", "kernel"], *kernel)


def test_shared_interface(image, bpf_capability, user=None):
    """The container starts as root, with a secret that only root can read."""
    image.write("/etc/passwd", "slotwire:x:54321:54321::/:/bin/false\n")
    image.write("/etc/group", "slotwire:x:54321:\n")
    image.write("/etc/root_secret", PASSWORD)
    (image.root / "etc/root_secret").chmod(0o600)
    if user:  # as Kubernetes does for fsGroup
        volume = image.work / f"xdp_{bpf_capability}"
        volume.mkdir()
        os.chown(volume, 0, int(user.split(":")[-1]))
    node = start(image, "--nic", "af_xdp:eth0,shared", "--hugepages", "no", name=f"xdp_{bpf_capability}", user=0,
                 environment={"SLOTWIRE_PASSWORD_FILE": "/etc/root_secret", "SLOTWIRE_USER": user or ""},
                 capabilities=f"-all,+setuid,+setgid,+{bpf_capability},+net_admin,+net_raw,+ipc_lock")
    client = Client(node.ip)
    expect("AUTH", client.call("AUTH", PASSWORD), b"OK")
    expect("the node's own stack has the client", b"tcp_conns_open:1\r" in client.call("INFO", "slotwire"), True)
    status = dict(line.split(":\t") for line in Path(f"/proc/{node.pid()}/status").read_text().splitlines())
    ids = (user or "54321").split(":")
    expect("user, group and capabilities", (set(status["Uid"].split()), set(status["Gid"].split()), int(status["CapPrm"], 16)),
           ({ids[0]}, {ids[-1]}, 0))
    expect("a warning about a second nic", "overrides nic" in node.log(), False)
    stop(node)


def test_shared_interface_as_root(image):
    node = Container(image, "node", 1, ["--nic", "af_xdp:eth0,shared"], {"SLOTWIRE_USER": "0"}, user=0)
    expect("SLOTWIRE_USER=0", (node.wait(), "other than root" in node.log()), (1, True))


def main():
    with own_image() as image:
        test_protected_mode(image)
        test_root_and_abort(image)
        test_password(image)
        test_cluster_secret(image)
        test_shared_interface(image, "bpf")
        test_shared_interface(image, "sys_admin", user="10001:10002")
        test_shared_interface_as_root(image)
        test_ports(image)


end_with(main)
