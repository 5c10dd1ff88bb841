"""The host with etcd, the API server, the controllers, the scheduler and DNS. Its bridge connects the machines."""
import json
import secrets

from tests.kubernetes.host import Host, run

ADDRESS = "10.200.0.1"
HOSTS, PODS, SERVICES = "10.200.0.0/24", "10.244.0.0/16", "10.96.0.0/16"
API = f"https://{ADDRESS}:6443"
ETCD, ETCD_PEER = "http://127.0.0.1:2379", "http://127.0.0.1:2380"
# The DNS server caches the names of this Kubernetes namespace for 30 s, and no others.
CACHED_NAMESPACE = "dns-cache"
# Kubernetes notices a failed machine after this time. The default of 50 s would only prolong the trials.
MACHINE_TIMEOUT_S = 25
# Without a forwarder, no query leaves the fixture.
COREFILE = """.:53 {{
    bind {address}
    errors
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig {kubeconfig} fixture
        ttl 30
    }}
    cache 30 {cached}.svc.cluster.local
    loadbalance
}}
"""


class ControlPlane(Host):
    def __init__(self, work, parent_cgroup, users):
        super().__init__("control", work, parent_cgroup, users)
        self.kubeconfig = work / "kubeconfig"
        # The bridge's MAC address would otherwise change with its ports.
        self.shell("""ip link add hosts address 02:00:00:00:00:01 up type bridge; ip addr add "$1/24" dev hosts
                      mount -t tmpfs none /var/lib""", ADDRESS)
        self.write_credentials()
        self.start("etcd", "--data-dir=/var/lib/etcd", f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}",
                   f"--listen-peer-urls={ETCD_PEER}", f"--initial-advertise-peer-urls={ETCD_PEER}",
                   f"--initial-cluster=default={ETCD_PEER}")
        # The API server rejects this kind of private key as the service accounts' key file, but accepts the certificate.
        self.start("kube-apiserver", f"--etcd-servers={ETCD}", f"--bind-address={ADDRESS}", f"--advertise-address={ADDRESS}",
                   "--tls-cert-file=api.crt", "--tls-private-key-file=api.key", "--token-auth-file=tokens",
                   "--authorization-mode=RBAC", "--service-account-key-file=api.crt",
                   "--service-account-signing-key-file=api.key", f"--service-account-issuer={API}",
                   f"--service-cluster-ip-range={SERVICES}", "--kubelet-preferred-address-types=InternalIP")

    def write_credentials(self):
        """All components and the test share one administrator's token."""
        token = secrets.token_hex(16)
        self.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
                 "-subj", "/CN=fixture", "-addext", f"subjectAltName=IP:{ADDRESS},IP:10.96.0.1,DNS:kubernetes.default.svc",
                 "-keyout", "api.key", "-out", "api.crt")
        self.write("tokens", f"{token},admin,admin,system:masters\n")
        self.write(self.kubeconfig, json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "fixture",
            "clusters": [{"name": "fixture", "cluster": {"server": API, "certificate-authority": f"{self.work}/api.crt"}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "fixture", "context": {"cluster": "fixture", "user": "admin"}}]}))

    def start_api_clients(self):
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self.start("kube-controller-manager", *common, "--cloud-provider=", "--service-account-private-key-file=api.key",
                   "--root-ca-file=api.crt", "--flex-volume-plugin-dir=/var/lib/volume-plugins",
                   f"--node-monitor-grace-period={MACHINE_TIMEOUT_S}s", "--node-monitor-period=2s")
        self.start("kube-scheduler", *common)
        self.write("Corefile", COREFILE.format(address=ADDRESS, kubeconfig=self.kubeconfig, cached=CACHED_NAMESPACE))
        self.start("coredns", "-conf", "Corefile")

    def adopt_test(self):
        """The test also resolves names as a pod does."""
        super().adopt_test()
        self.write("resolv.conf", f"nameserver {ADDRESS}\nsearch cluster.local\noptions ndots:5\n")
        run("mount", "--bind", self.work / "resolv.conf", "/etc/resolv.conf")
