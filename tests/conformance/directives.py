"""The configuration of Redis 7.4, Redis 8.8 and Valkey 9.1.

Every directive in a server's CONFIG GET * is known to the node. The node starts with the server's default values,
followed by a file that the server's CONFIG REWRITE wrote. Valkey's aliases share their values and their secrecy.
"""
import os
import re
import subprocess
import tempfile

from tests.lib.aof_node import NODE, connect, lab
from tests.lib.cluster import BINARY, expect, within
from tests.lib.resp import Client, Error
from tests.lib.stock import Stock

CONF = os.path.join(NODE, "slotwire.conf")
# These name the server's own files and sockets.
LOCAL = {b"dir", b"logfile", b"pidfile", b"port", b"bind", b"unixsocket"}
CHANGED = {b"maxmemory": b"104857600", b"maxmemory-policy": b"allkeys-lfu", b"masterauth": b"two words",
           b"slowlog-max-len": b"7", b"set-max-listpack-entries": b"9", b"replica-priority": b"3"}
ALIASES = {b"masterauth": b"primaryauth", b"slowlog-max-len": b"commandlog-slow-execution-max-len",
           b"replica-priority": b"slave-priority"}


def settings(client, pattern="*"):
    reply = client.call("CONFIG", "GET", pattern)
    return dict(zip(reply[::2], reply[1::2]))


def read(path):
    with open(path, "rb") as f:
        return f.read()


def start_with(lines, own):
    """Restarts the node with these lines after its own."""
    lab("kill")
    with open(CONF, "wb") as f:
        f.write(own + b"".join(line + b"\n" for line in lines if line.split(b" ")[0] not in LOCAL))
    lab("start")
    return connect()


def rewritten_file(program):
    """Returns the lines that the server's CONFIG REWRITE adds to an empty file."""
    with tempfile.TemporaryDirectory() as folder:
        path, socket = os.path.join(folder, "server.conf"), os.path.join(folder, "socket")
        with open(path, "wb"):
            pass
        with subprocess.Popen([program, path, "--port", "0", "--unixsocket", socket, "--dir", folder, "--save", ""],
                              stdout=subprocess.DEVNULL) as process:
            try:
                within(30, program + " answers", lambda: Client(socket).call("PING") == b"PONG")
                client = Client(socket)
                for words in (["CONFIG", "SET", *(word for pair in CHANGED.items() for word in pair)],
                              ["ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read"], ["CONFIG", "REWRITE"]):
                    expect(words[1], client.call(*words), b"OK")
            finally:
                process.kill()
        return read(path).splitlines()


def check_server(program, own):
    with Stock("127.0.0.1", 7404, program=program) as server:
        defaults = settings(server.client)
    assert len(defaults) > 180, defaults
    node = connect()
    implemented = settings(node)
    for name in sorted(defaults.keys() - implemented.keys()):
        expect("CONFIG SET %s" % name.decode(), node.call("CONFIG", "SET", name, defaults[name]), b"OK")
    lines = [b"%s %s" % (name, value or b'""') for name, value in sorted(defaults.items())]
    node = start_with(lines + rewritten_file(program), own)
    values, wanted = settings(node), defaults | CHANGED | {ALIASES[name]: CHANGED[name] for name in ALIASES}
    expect("values that differ from those in the file",
           {name: (values[name], wanted[name]) for name in (values.keys() & wanted.keys()) - LOCAL
            if values[name] != wanted[name]}, {})
    expect("the rewritten user", node.call("AUTH", "app", "secret"), b"OK")
    print("%s: %d directives, %d implemented" % (program, len(defaults), len(defaults.keys() & implemented.keys())))


def check_ranges(program):
    """The node accepts each shared directive at both ends of the server's range, and with each of its keywords."""
    def complaint(name, value):
        """The unknown directive keeps the server from starting."""
        return subprocess.run([program, "-"], input=b"%s %s\nunknown 1\n" % (name, value), capture_output=True).stderr

    with Stock("127.0.0.1", 7404, program=program) as server:
        defaults = settings(server.client) | {b"key-load-delay": b"0"}
    lines = []
    for name in sorted((defaults.keys() & settings(connect()).keys()) - LOCAL | {b"key-load-delay"}):
        values = set()
        if re.fullmatch(rb"-?\d+", defaults[name]):
            for value in b"%d" % -2**63, b"%d" % (2**63 - 1), b"0":
                text = complaint(name, value)
                ends = re.search(rb"between (\S+) and (\S+) inclusive", text)
                values.update(ends.groups() if ends else [value] if b"'unknown 1'" in text else [])
        elif words := re.search(rb"one of the following: (.*)", complaint(name, b"none-such")):
            values.update(words[1].split(b", "))
        lines += [b"%s %s\n" % (name, value) for value in [*sorted(values), defaults[name]] if values]
    assert len(lines) > 200, lines
    done = subprocess.run([BINARY, "--test-config", "-", "--nic", "kernel", "--save", '""'], input=b"".join(lines),
                          capture_output=True)
    expect("--test-config: %r" % done.stderr, done.returncode, 0)
    expect("the warning", b"WARNING: hz 2147483647 is outside the supported range: using 500" in done.stdout, True)
    node = connect()
    expect("CONFIG SET", node.call("CONFIG", "SET", "hz", 0, "list-max-ziplist-size", -6), b"OK")
    expect("the values", settings(node, "hz") | settings(node, "list-max-listpack-size"),
           {b"hz": b"1", b"list-max-listpack-size": b"-5"})
    expect("a value that the server refuses", isinstance(node.call("CONFIG", "SET", "hz", -1), Error), True)


def config_test(*arguments):
    return subprocess.run([BINARY, "--test-config", *arguments, "--nic", "kernel", "--dir", NODE], capture_output=True, text=True)


def check_shipped_file(variable, name):
    """A server that is given by path lies in its source tree. The node accepts the file that it ships, and knows every
    directive of its table, including the hidden ones."""
    source = os.environ.get(variable)
    if not source or not os.path.exists(os.path.join(source, "config.c")):
        return
    done = config_test(os.path.join(source, "..", name), "--pidfile", "")
    expect("%s: %s" % (name, done.stderr), done.returncode, 0)
    table = re.findall(rb'create\w+Config\("([^"]+)", (?:"([^"]+)"|NULL)', read(os.path.join(source, "config.c")))
    assert len(table) > 200, table
    node = connect()
    names = {name for row in table for name in row if name} - settings(node).keys()
    expect("unknown directives", [name for name in sorted(names) if b"Unknown option" in node.call("CONFIG", "SET", name, "x")], [])


def check_protected_bus():
    cluster = "--cluster-bus-port-protected-mode", "yes", "--cluster-enabled", "yes"
    done = config_test(*cluster)
    expect("a new node, whose bus is confined to the loopback: " + done.stderr, done.returncode, 0)
    with tempfile.NamedTemporaryFile("w") as secret:
        print(os.urandom(32).hex(), file=secret, flush=True)
        done = config_test(*cluster, "--cluster-secret-file", secret.name)
        expect("a bus with a secret: " + done.stderr, done.returncode, 0)


def check_aliases(own):
    node = start_with([b"primaryauth hush-1", b"primaryuser hush-2", b"loglevel verbose", b"slowlog-log-slower-than 0"], own)
    expect("the file's aliases", settings(node, "master*"), {b"masterauth": b"hush-1", b"masteruser": b"hush-2"})
    expect("CONFIG SET", node.call("CONFIG", "SET", "primaryauth", b"hush\0-3", "PrimaryUser", "hush-4"), b"OK")
    wanted = {b"primaryauth": b"hush\0-3", b"primaryuser": b"hush-4"}
    expect("CONFIG GET", settings(node, "primary*"), wanted)
    expect("a refused secret", isinstance(node.call("CONFIG", "SET", "tls-alt-key-file-pass", "hush-5"), Error), True)
    expect("a secret in the slow log", "hush" in repr(node.call("SLOWLOG", "GET", -1)), False)
    expect("CONFIG REWRITE", node.call("CONFIG", "REWRITE"), b"OK")
    expect("the old secrets in the file", [word for word in (b"hush-1", b"hush-2") if word in read(CONF)], [])
    lab("stop")
    expect("a secret in the log", b"hush" in read(os.path.join(NODE, "slotwire.log")), False)
    lab("start")
    node = connect()
    expect("after a restart", settings(node, "primary*"), wanted)
    refusal = node.call("CONFIG", "SET", "import-mode", "yes")
    assert isinstance(refusal, Error) and b"import-mode is not available: " in refusal, refusal


def main():
    own = read(CONF)
    check_ranges("redis-7.4-server")
    for program in "redis-7.4-server", "redis-8.8-server", "valkey-9.1-server":
        check_server(program, own)
    check_shipped_file("SLOTWIRE_REDIS_DIR", "redis.conf")
    check_shipped_file("SLOTWIRE_VALKEY_DIR", "valkey.conf")
    check_protected_bus()
    check_aliases(own)


if __name__ == "__main__":
    main()
