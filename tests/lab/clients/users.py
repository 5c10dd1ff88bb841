"""ACL users: persistence in the configuration file and in aclfile, a damaged aclfile, and authentication of replicas and
MIGRATE as a named user. No password may appear in a log."""
import re

from tests.lib.cluster import Ours, await_link, end_with, expect, ok, within
from tests.lib.resp import Client

FIRST, SECOND = Ours(1), Ours(2)
PASSWORD = "hush-hush"


def add_user(node, name, *rules):
    ok(node, "ACL", "SETUSER", name, "on", ">" + PASSWORD, *rules)


def as_ann(node):
    client = Client(node.host)
    ok(client, "AUTH", "ann", PASSWORD)
    return client


def in_the_configuration(node):
    add_user(node, "ann", "~a*", "%R~b*", "&n", "+@read", "+set", "+select|0", "(~c +get)")
    ok(node, "ACL", "SETUSER", "default", ">other", "-debug")
    ok(node, "AUTH", "other")
    ok(node, "CONFIG", "REWRITE")
    users = node.call("ACL", "LIST")
    node.stop()
    node.start()
    expect("without a password", node.call("GET", "a"), b"NOAUTH Authentication required.")
    ok(node, "AUTH", "other")
    expect("the users after a restart", node.call("ACL", "LIST"), users)
    ok(as_ann(node), "SET", "a1", "v")
    expect("a read-only key", as_ann(node).call("SET", "b1", "v"), b"NOPERM No permissions to access a key")
    expect("DELUSER", node.call("ACL", "DELUSER", "nobody", "ann"), 1)
    ok(node, "ACL", "SETUSER", "default", "nopass", "+@all")


def in_an_acl_file(node):
    file = node.file("users.acl")
    node.append(file.name, "user default on nopass ~* &* +@all")
    node.append("slotwire.conf", "aclfile users.acl")
    node.stop()
    node.start()
    add_user(node, "ann", "~*", "+@all")
    ok(node, "ACL", "SAVE")
    good = file.read_text()
    assert re.search(r"(?m)^user ann on sanitize-payload #[0-9a-f]* ~\* resetchannels \+@all$", good), good
    ok(node, "ACL", "SETUSER", "ann", "-@all")
    ok(node, "ACL", "LOAD")
    ok(as_ann(node), "SET", "k", "v")

    node.append(file.name, "user bob on >%s what" % PASSWORD)
    assert b"users.acl:3: Error in ACL SETUSER modifier 'what': Syntax error" in node.call("ACL", "LOAD")
    expect("the users after a failed load", node.call("ACL", "USERS"), [b"ann", b"default"])
    node.stop()
    assert "users.acl:3" in node.refusal()
    file.write_text(good)
    node.start()

    file.write_text("")
    start = len(node.lab("log"))
    ok(node, "ACL", "LOAD")
    within(1, "the warning about an empty file",
           lambda: b"WARNING: any client can connect as the default user without a password" in node.lab("log")[start:])

    file.write_text(re.sub(r"(?m)^user default .*\n", "", good).rstrip())
    ok(node, "ACL", "LOAD")
    for when in "ACL LOAD", "a restart":
        expect(f"a file without the default user, after {when}", Client(node.host).call("FLUSHALL")[:6], b"NOAUTH")
        ok(as_ann(node), "SET", "k", "v")
        node.stop()
        node.start()
    ok(node, "AUTH", "ann", PASSWORD)
    file.write_text(file.read_text() + "\nuser anyone on nopass ~* +@all")
    ok(node, "ACL", "LOAD")
    expect("protected mode still applies", node.call("ACL", "GETUSER", "default")[1][:2], [b"off", b"nopass"])
    file.write_text(good)
    ok(node, "ACL", "LOAD")
    ok(node, "CONFIG", "REWRITE")
    expect("users in the configuration", re.findall(r"(?m)^user .*", node.file("slotwire.conf").read_text()), [])


def migration():
    ok(SECOND, "SET", "moves", "v")
    for source, target in (SECOND, FIRST), (FIRST, SECOND):
        add_user(target, "mover", "~*", "+restore", "+select")
        ok(source, "MIGRATE", target.host, target.port, "moves", 0, 5000, "AUTH2", "mover", PASSWORD)
        expect("the moved key", target.call("GET", "moves"), b"v")


def replication(primary, replica):
    """The replication stream bypasses the replica's ACL."""
    add_user(primary, "copy", "+psync", "+replconf", "+ping")
    ok(replica, "CONFIG", "SET", "masteruser", "copy", "masterauth", PASSWORD)
    ok(replica, "REPLICAOF", primary.host, primary.port)
    await_link(replica)
    ok(replica, "ACL", "SETUSER", "default", "-@all", "+get", "~*")
    ok(primary, "SET", "from", "primary")
    within(10, "the replica has the write", lambda: replica.call("GET", "from") == b"primary")
    ok(primary, "EVAL", "return redis.call('set', KEYS[1], 'script')", 1, "from")
    within(10, "the replica has the script's write", lambda: replica.call("GET", "from") == b"script")


def secrecy(node):
    ok(node, "CONFIG", "SET", "slowlog-log-slower-than", 0)
    assert b"redacted" in node.call("ACL", "SETUSER", "eve", ">" + PASSWORD, "<hush")
    as_ann(node)
    for text in (node.call("SLOWLOG", "GET", 100), node.call("ACL", "LOG"), FIRST.lab("log"), SECOND.lab("log"),
                 node.file("slotwire.conf").read_text()):
        assert "hush" not in repr(text), text


def main():
    in_the_configuration(FIRST)
    in_an_acl_file(SECOND)
    migration()
    replication(SECOND, FIRST)
    secrecy(SECOND)


end_with(main)
