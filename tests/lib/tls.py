"""TLS settings for tests, with the certificates that tests/lib/certificates created in TLS_FOLDER."""
import os
import ssl

DIRECTORY = os.environ.get("TLS_FOLDER", "")


def path(name):
    return os.path.join(DIRECTORY, name)


def context(name="client"):
    """Returns a context for resp.Client that presents the named certificate, if any, and verifies the hostname."""
    made = ssl.create_default_context(cafile=path("ca.crt"))
    if name:
        made.load_cert_chain(path(name + ".crt"), path(name + ".key"))
    return made


def cli(name="client"):
    """Returns the TLS options of redis-cli."""
    return ["--tls", "--cacert", path("ca.crt"), "--cert", path(name + ".crt"), "--key", path(name + ".key")]


def server(port, name="node"):
    """Returns redis-server options for TLS on this client port, in replication and on the cluster bus."""
    return ["--tls-port", str(port), "--tls-replication", "yes", "--tls-cluster", "yes", "--tls-cert-file",
            path(name + ".crt"), "--tls-key-file", path(name + ".key"), "--tls-ca-cert-file", path("ca.crt")]


def redis_py():
    """Returns the TLS options of a redis-py client, or none if TLS_FOLDER is not set."""
    if not DIRECTORY:
        return {}
    return {"ssl": True, "ssl_ca_certs": path("ca.crt"), "ssl_certfile": path("client.crt"),
            "ssl_keyfile": path("client.key"), "ssl_check_hostname": True}
