"""tls-auth-clients-user against Valkey 9.1 and Redis 8.8, and tls-auto-reload-interval."""
import os
import shutil
import socket
import ssl
import subprocess
import tempfile

from tests.lib import tls
from tests.lib.aof_node import HOST, NODE, connect
from tests.lib.cluster import expect, within
from tests.lib.resp import Client, Closed, Error, encode
from tests.lib.stock import Stock, info

TLS_PORT = 7000


def openssl(*words, data=None):
    return subprocess.run(["openssl", *words], input=data, cwd=tls.DIRECTORY, check=True, capture_output=True).stdout


def certificate(name, subject, extension="", patch=None):
    """Signs a certificate with the client's key. patch replaces bytes that openssl's options cannot express."""
    with open(tls.path("extension"), "w", encoding="ascii") as f:
        f.write(extension + "\n")
    signed = openssl("x509", "-new", "-subj", subject, "-key", "client.key", "-outform", "DER")
    openssl("x509", "-inform", "DER", "-CA", "ca.crt", "-CAkey", "ca.key", "-extfile", "extension", "-out", name + ".crt",
            data=signed if not patch else resigned(signed.replace(*patch)))
    shutil.copy(tls.path("client.key"), tls.path(name + ".key"))


def resigned(der):
    return openssl("x509", "-inform", "DER", "-key", "client.key", "-outform", "DER", data=der)


def enable_tls(admin):
    expect("CONFIG SET", admin.call("CONFIG", "SET", "tls-port", TLS_PORT, "tls-cert-file", tls.path("node.crt"),
                                    "tls-key-file", tls.path("node.key"), "tls-ca-cert-file", tls.path("ca.crt"),
                                    "tls-auth-clients", "optional"), b"OK")
    for user, state in ("client", "on"), ("first", "on"), ("disabled", "off"), ("urn:off", "off"), ("urn:on", "on"):
        admin.call("ACL", "SETUSER", user, state, "+@all")
    admin.call("CONFIG", "SET", "requirepass", "secret")


def user_of(host, name):
    """Returns the user of a new connection, or the error code."""
    reply = Client(host, TLS_PORT, tls=tls.context(name)).call("ACL", "WHOAMI")
    return reply.split()[0] if isinstance(reply, Error) else reply


def identities(host, admin, field):
    expect("CONFIG SET", admin.call("CONFIG", "SET", "tls-auth-clients-user", field), b"OK")
    admin.call("ACL", "LOG", "RESET")
    denied = int(info(admin, "stats")["acl_access_denied_tls_cert"])
    users = [user_of(host, name) for name in ("client", "node", "disabled", "two", "nameless", "uris", "unknown", None)]
    log = [entry[:10] for entry in admin.call("ACL", "LOG")]
    client = Client(host, TLS_PORT, tls=tls.context())
    replies = client.pipeline([("ACL", "WHOAMI"), ("AUTH", "secret"), ("ACL", "WHOAMI"), ("RESET",), ("ACL", "WHOAMI")])
    return users, log, replies, int(info(admin, "stats")["acl_access_denied_tls_cert"]) - denied


def resumed_user(version):
    context, session = tls.context(), None
    context.maximum_version = version
    for _ in range(2):
        with context.wrap_socket(socket.create_connection((HOST, TLS_PORT), 20), server_hostname=HOST, session=session) as s:
            s.sendall(encode([b"ACL", b"WHOAMI"]))
            reply, reused, session = s.recv(100), s.session_reused, s.session
    return reused, reply


def is_closed(client):
    try:
        client.call("PING")
    except (Closed, OSError):
        return True
    return False


def check_edges(admin):
    admin.call("CONFIG", "SET", "tls-auth-clients-user", "CN")
    expect("a name with a zero byte", user_of(HOST, "zero"), b"NOAUTH")
    expect("its ACL LOG entry", admin.call("ACL", "LOG", 1)[0][9], b"client\0evil")
    for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
        expect("a resumed session", resumed_user(version), (True, b"$6\r\nclient\r\n"))

    admin.call("ACL", "SETUSER", "node", "on", "+psync", "+replconf", "+ping")
    admin.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    with Stock("127.0.0.1", 7406, *tls.server(7407), "--replicaof", HOST, str(TLS_PORT)) as replica:
        within(30, "a replica without a password", lambda: info(replica.client).get("master_link_status") == "up")

    admin.call("CONFIG", "SET", "tls-auth-clients", "no")
    expect("without verification", [user_of(HOST, "client"), user_of(HOST, "forged")], [b"NOAUTH", b"NOAUTH"])
    admin.call("CONFIG", "SET", "tls-auth-clients", "optional")
    client = Client(HOST, TLS_PORT, tls=tls.context())
    expect("before DELUSER", client.call("ACL", "WHOAMI"), b"client")
    admin.call("ACL", "SETUSER", "client", "max-connections=1")
    within(30, "the connection is counted", lambda: ",connections=1," in info(admin, "userstats")["userstat_client"])
    expect("max-connections", Client(HOST, TLS_PORT, tls=tls.context()).read(), b"ERR max number of clients reached for this user")
    admin.call("ACL", "DELUSER", "client")
    within(30, "the deleted user's connection closes", lambda: is_closed(client))
    expect("a deleted user", user_of(HOST, "client"), b"NOAUTH")


def served_name():
    return Client(HOST, TLS_PORT, tls=tls.context()).sock.getpeercert()["subject"][0][0][1]


def logged(text):
    with open(os.path.join(NODE, "slotwire.log"), encoding="utf-8") as f:
        return f.read().count(text)


def check_reload(admin):
    def link(name, target):
        os.symlink(tls.path(target), tls.path("new"))
        os.replace(tls.path("new"), tls.path(name))

    link("live.crt", "node.crt")
    link("live.key", "node.key")
    expect("CONFIG SET", admin.call("CONFIG", "SET", "tls-cert-file", tls.path("live.crt"), "tls-key-file",
                                    tls.path("live.key"), "tls-auto-reload-interval", 1), b"OK")
    established = Client(HOST, TLS_PORT, tls=tls.context("two"))
    link("live.crt", "old.crt")
    within(30, "the key does not match", lambda: logged("does not match the certificate"))
    link("live.key", "old.key")
    within(30, "the certificate has expired", lambda: logged("a certificate has expired or is not valid yet"))
    expect("the previous certificate", (served_name(), logged("Reloaded the TLS")), ("node", 0))
    link("live.key", "client.key")
    link("live.crt", "client.crt")
    within(30, "the new certificate is served", lambda: served_name() == "client")
    expect("an established connection", established.call("ACL", "WHOAMI"), b"first")


def main():
    subprocess.run([os.path.join(os.path.dirname(tls.__file__), "certificates"), tls.DIRECTORY], check=True)
    certificate("disabled", "/CN=disabled")
    certificate("two", "/CN=first/CN=client")
    certificate("nameless", "/O=client")
    certificate("uris", "/O=x", "subjectAltName=DNS:first,URI:urn:missing,URI:urn:off,URI:urn:on")
    certificate("unknown", "/O=x", "subjectAltName=URI:urn:a,URI:urn:b")
    certificate("zero", "/CN=client_evil", patch=(b"client_evil", b"client\0evil"))
    openssl("x509", "-new", "-subj", "/CN=client", "-key", "client.key", "-out", "forged.crt")
    shutil.copy(tls.path("client.key"), tls.path("forged.key"))
    admin = connect()
    enable_tls(admin)
    for program, fields in ("valkey-9.1-server", ["CN", "URI", "off"]), ("redis-8.8-server", ["cn"]):
        with Stock("127.0.0.1", 7404, program=program) as server:
            enable_tls(server.client)
            for field in fields:
                for ours, theirs in zip(identities(HOST, admin, field), identities(server.host, server.client, field)):
                    expect("%s, as in %s" % (field, program), ours, theirs)
    check_edges(admin)
    check_reload(admin)
    admin.call("CONFIG", "SET", "requirepass", "")  # for the leak checks of with_lab


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as tls.DIRECTORY:
        main()
