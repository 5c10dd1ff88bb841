"""Checks a configuration excerpt of the manual with `slotwire --test-config`.

An excerpt is incomplete and describes another machine. The required directives are added, and paths and CPU lists are
replaced with ones that exist here. All other lines reach the node unchanged, with their line numbers.
"""
import re
import subprocess

from tests.docs.markdown import ROOT

LOCAL_FILES = {
    "dir": ".", "logfile": "log", "pidfile": "pid", "unixsocket": "socket", "cluster-config-file": "nodes.conf",
    "aclfile": "empty", "include": "empty", "tls-ca-cert-dir": ".", "tls-ca-cert-file": "ca.crt",
    "tls-cert-file": "node.crt", "tls-key-file": "node.key",
    "tls-client-cert-file": "client.crt", "tls-client-key-file": "client.key", "cluster-secret-file": "secret",
}
REQUIRED = ["nic tap:sw0", "ip 192.0.2.10/24"]
REQUIRED_FOR_TLS = ["tls-cert-file node.crt", "tls-key-file node.key", "tls-ca-cert-file ca.crt"]


def localize(line, directory):
    name, value = (line.split() + ["", ""])[:2]
    if name in LOCAL_FILES and value not in ("", '""'):
        return line.replace(f" {value}", f" {directory / LOCAL_FILES[name]}", 1)
    if name == "lcores" and re.fullmatch(r"\d+([,-]\d+)*", value):
        return line.replace(value, "1", 1)
    return line


def rejection(lines, binary, directory):
    """Returns the node's error message, or None if it accepts the excerpt. Creates files in directory."""
    names = {line.split()[0] for line in lines if line.split()}
    uses_host_addresses = any(re.fullmatch(r"nic (kernel|af_xdp:\S+,shared)", line) for line in lines)
    required = [] if uses_host_addresses else REQUIRED
    if any(name.startswith("tls-") for name in names):
        required = required + REQUIRED_FOR_TLS
        if not (directory / "ca.crt").exists():
            subprocess.run([ROOT / "tests/lib/certificates", directory], check=True)
    complete = lines + [line for line in required if line.split()[0] not in names]
    (directory / "empty").touch()
    (directory / "secret").write_text("0123456789abcdef" * 4)
    (directory / "excerpt.conf").write_text("".join(localize(line, directory) + "\n" for line in complete))
    result = subprocess.run([binary, "--test-config", "excerpt.conf"], cwd=directory, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return None if result.returncode == 0 else f"exit status {result.returncode}: {result.stdout}"
