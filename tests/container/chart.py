#!/usr/bin/env python3
"""Renders the Helm chart with each of its options, and gives the directives to the node. It needs no Kubernetes."""
import base64
import copy
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

import yaml

from tests.lib.cluster import BINARY, end_with, expect, within

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "configs/helm/slotwire"
WORK = Path(tempfile.mkdtemp(prefix="slotwire-chart."))
NAME = "shop-slotwire"
SCRAPERS = {"metrics-allow": ["198.51.100.0/24", "fd01::/64"]}
LOOKUP = re.compile(r'lookup "[^"]*" ("\w+") \S+ (\([^)]*\)|[^\s)]+)')
OFFLINE = object()  # as `live`: Helm has no API server, as in `helm template` and Argo CD
TEXT = "a \"b\" 'c' \\n\n--port 1 $(POD_IP) $$ {{ x }} #é: \r"


def helm(*arguments, values=None):
    """`values` is a dictionary, or the text of a YAML file."""
    text = values if isinstance(values, str) else json.dumps(values or {})
    home = {f"HELM_{kind}_HOME": str(WORK) for kind in ("CACHE", "CONFIG", "DATA")}
    return subprocess.run(["helm", *arguments, "--namespace", "sales", "--values", "-"], input=text,
                          env={**os.environ, **home}, capture_output=True, text=True)


def template(values, live, release="shop", options=()):
    """`live` has the objects that exist, by kind and name. A copy of the chart looks them up there instead of in the API."""
    if live is OFFLINE:
        return helm("template", release, CHART, *options, values=values)
    chart = WORK / "chart"
    if not chart.exists():
        shutil.copytree(CHART, chart)
        for file in chart.glob("templates/*"):
            file.write_text(LOOKUP.sub(r"dig \1 \2 dict $.Values.global", file.read_text()))
        # `helm template` omits the notes.
        (chart / "templates/notes.yaml").write_text(
            '{apiVersion: v1, kind: ConfigMap, metadata: {name: "-notes"},'
            ' data: {text: {{ include (print .Template.BasePath "/NOTES.txt") . | toJson }}}}')
    live = live or {}
    secrets = {"": {"items": []}, **live.get("Secret", {})}  # the API server answers a request for a list, even an empty one
    return helm("template", release, chart, *options, values={**values, "global": {**live, "Secret": secrets}})


class Release(dict):
    """The objects, by kind and the suffix of their name."""

    def __init__(self, live=None, options=(), **values):
        done = template(values, live, options=options)
        expect(f"helm template with {values}: {done.stderr}", done.returncode, 0)
        for item in filter(None, yaml.load_all(done.stdout, getattr(yaml, "CSafeLoader", yaml.SafeLoader))):
            suffix = re.sub(r"^(-join|-drain)-\w+$", r"\1", item["metadata"]["name"].removeprefix(NAME))
            if item.get("spec", {}).get("completions") == 0 and live is not OFFLINE:
                self.join_removal = item
            else:
                expect(f"a second {item['kind']}{suffix}", item["kind"] + suffix in self, False)
                self[item["kind"] + suffix] = item
        self.notes = self.pop("ConfigMap-notes")["data"]["text"] if live is not OFFLINE else None
        self.pods = {key: item["spec"].get("template", item)["spec"] for key, item in self.items()
                     if item["kind"] in ("StatefulSet", "Deployment", "Job", "Pod")}
        self.pod_count = self["StatefulSet"]["spec"]["replicas"]
        self.node = self.pods["StatefulSet"]["containers"][0]
        self.files = self["ConfigMap"]["data"]
        self.directives = self.files["directives.conf"].splitlines()

    def arguments(self, key):
        return " ".join(self.pods[key]["containers"][0].get("args", []))

    def run_script(self, key, deployed):
        """Runs a pod's shell script, with the keys of the deployed ConfigMap. It prints the arguments that it would give
        to slotwire."""
        hook = self.pods[key]["containers"][0]
        (WORK / "slotwire").write_text('#!/bin/sh\necho "$@"\n')
        (WORK / "slotwire").chmod(0o755)
        references = {item["name"]: item["valueFrom"].get("configMapKeyRef") for item in hook["env"]}
        environment = {name: deployed[source["key"]] for name, source in references.items()
                       if source and (source["key"] in deployed or not source.get("optional"))}
        environment["PATH"] = f"{WORK}:{os.environ['PATH']}"
        return subprocess.run([*hook.get("command", []), *hook.get("args", [])], env={**os.environ, **environment},
                              capture_output=True, text=True)

    def as_live(self):
        live = {}
        for item in self.values():
            live.setdefault(item["kind"], {})[item["metadata"]["name"]] = item
        return live

    def node_arguments(self):
        """Writes the first pod's files below WORK, and returns its arguments."""
        shutil.rmtree(WORK / "etc", ignore_errors=True)
        for volume in self.pods["StatefulSet"]["volumes"]:
            if "emptyDir" in volume:
                continue
            directory = WORK / f"etc/slotwire-{volume['name']}"
            directory.mkdir(parents=True)
            if "configMap" in volume:
                files = {name: text.replace("/etc/", f"{WORK}/etc/") for name, text in self.files.items()}
            else:
                secret = self["Secret" + volume["secret"]["secretName"].removeprefix(NAME)]
                files = {name: base64.b64decode(data).decode() for name, data in secret["data"].items()}
            for name, text in files.items():
                (directory / name).write_text(text)
        variables = {"POD_IP": "192.0.2.7", "POD_NAME": NAME + "-0", "NAMESPACE": "sales", "MACHINE": "m1"}
        return [re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], word).replace("/etc/", f"{WORK}/etc/")
                for word in self.node["args"]] + ["--dir", str(WORK)]

    def test_config(self):
        done = subprocess.run([BINARY, "--test-config", *self.node_arguments()], capture_output=True, text=True,
                              env={**os.environ, "PCIDEVICE_INTEL_COM_SRIOV_VFIO": "0000:3b:02.0"})
        expect(f"--test-config: {done.stdout}{done.stderr}", done.returncode, 0)

    def settings(self, *names):
        """Starts the node on a Unix socket only, and returns the raw values of CONFIG GET."""
        path = str(WORK / "socket")
        alone = "--cluster-enabled no --port 0 --metrics-port 0 --logfile /dev/null --unixsocket".split()
        node = subprocess.Popen([BINARY, *self.node_arguments(), *alone, path], stdout=subprocess.DEVNULL)
        try:
            with socket.socket(socket.AF_UNIX) as probe:
                within(60, "the node listens", lambda: node.poll() is not None or probe.connect_ex(path) == 0)
            return [subprocess.check_output(["redis-cli", "-s", path, "config", "get", name])[len(name) + 1:-1].decode()
                    for name in names]
        finally:
            node.kill()
            node.wait()


def refused(reason, live=None, release="shop", **values):
    done = template(values, live, release)
    expect(f"{values} is refused for {reason!r}: {done.stderr}", (done.returncode, reason in done.stderr), (1, True))


def is_restricted(pod):
    """The fields that the Pod Security Standard "restricted" requires."""
    (container,) = pod["containers"]
    context = {**pod["securityContext"], **container["securityContext"]}
    return (context.get("runAsNonRoot") is True and context["runAsUser"] != 0 and
            context["seccompProfile"] == {"type": "RuntimeDefault"} and context["allowPrivilegeEscalation"] is False and
            context["capabilities"] == {"drop": ["ALL"]} and not any(field.startswith("host") for field in pod) and
            all(volume.keys() & {"secret", "configMap", "emptyDir"} for volume in pod.get("volumes", [])))


def members(count):
    return " ".join(f"{NAME}-{i}.{NAME}.$(NAMESPACE).svc" for i in range(count))


def test_defaults(release):
    done = helm("lint", "--strict", CHART)
    expect("helm lint: " + done.stdout, done.returncode, 0)
    version = re.search(r'SLOTWIRE_VERSION "(.*?)"', (ROOT / "common/version.h").read_text())[1]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    expect("the chart's versions", (chart["version"], chart["appVersion"]), (version, version))
    expect("the pods", sorted(release.pods), ["Deployment-keeper", "Job-drain", "Job-join", "Pod-check", "Pod-test", "StatefulSet"])
    for key, pod in release.pods.items():
        expect(key, (is_restricted(pod), pod["serviceAccountName"], pod["containers"][0]["terminationMessagePolicy"]),
               (True, release["ServiceAccount"]["metadata"]["name"], "FallbackToLogsOnError"))
    expect("the probes", [release.node[kind + "Probe"]["httpGet"]["path"] for kind in ("startup", "liveness", "readiness")],
           ["/healthz", "/healthz", "/readyz/shard"])
    expect("the telecom fields", (sorted(release.node["lifecycle"]), list(release.pods["StatefulSet"]["affinity"])),
           (["postStart", "preStop"], ["podAntiAffinity"]))
    expect("which Service has unready pods",
           [release[key]["spec"].get("publishNotReadyAddresses") for key in ("Service", "Service-ready")], [True, None])
    expect("the rollout waits for a DNS cache of 30 s", release["StatefulSet"]["spec"]["minReadySeconds"] > 30, True)
    expect("the keeper, whose list may be outdated, neither prunes nor readmits",
           [sorted(key for key in release.pods if option in release.arguments(key)) for option in ("--prune", "--readmit")],
           [["Job-drain"], ["Job-drain", "Job-join"]])
    for key in "Deployment-keeper", "Job-drain":
        expect(f"{key} accepts the mismatches of a rollout", "--allow-mismatch" in release.arguments(key), True)
    expect("the retries of the join Job, which would readmit nodes that were pruned meanwhile",
           release["Job-join"]["spec"]["backoffLimit"], 0)
    removal = release.join_removal
    expect("the hook that removes a completed join Job", (removal["metadata"]["name"], removal["spec"]["completions"]),
           (release["Job-join"]["metadata"]["name"], 0))
    helm_timeout_s, grace_period_s = 300, 30
    expect("the hook ends before Helm gives up by default",
           0 < release["Job-drain"]["spec"]["activeDeadlineSeconds"] <= helm_timeout_s - grace_period_s, True)
    expect("helm test names the nodes", release.arguments("Pod-test"), "slotwire cluster diagnose " + members(6))
    expect("the node's settings", release.settings("maxmemory", "availability-zone", "protected-mode"),
           [str(2**30), "m1", "yes"])
    release.test_config()


def test_refusals():
    invalid = {"shards": 0, "replicas": -1, "memory": "1gb", "failureDomain": "rack", "passwordSecret": "a: b",
               "syncReplication": "yes", "cpu": "1, x: 2", "network": {"type": "host"}, "directives": {"a": {}},
               "zones": {"m1": "a\nport 1"}, "storage": {"size": 5}, "shard": 4}
    done = template(invalid, None)
    unnoticed = [name for name in invalid if not re.search(rf"['/]{name}['/]", done.stderr)]
    expect("the schema's refusals: " + done.stderr, (done.returncode, unnoticed), (1, []))
    refused("invalid propertyName", directives={"a\nport": 1})
    refused("directives.port cannot be set", directives={"port": 7000})
    refused("would reject all writes", syncReplication=True, replicas=0)
    refused("needs maxmemory-policy noeviction", syncReplication=True, directives={"maxmemory-policy": "allkeys-lru"})
    refused("needs replica-read-only yes", syncReplication=True, directives={"replica-read-only": False})
    Release(syncReplication=True, directives={"maxmemory-policy": "allkeys-lru", "maxmemory": 0}).test_config()
    refused(f"no address for the pod {NAME}-1", network={"type": "sriov", "addresses": ["192.0.2.1/24"]},
            directives=SCRAPERS)
    refused("would have 1002 nodes", shards=501)
    refused("needs `zones`", failureDomain="zone")
    refused("at most 52 characters", release="a" * 44)


def test_sizes():
    for values, replicas, count in (({"shards": 4}, 1, 8), ({"replicas": 0}, 0, 3), ({"syncReplication": True}, 2, 9),
                                    ({"syncReplication": True, "replicas": 3, "shards": 1}, 3, 4)):
        release = Release(**values)
        expect(f"the pods for {values}", release.pod_count, count)
        for key in "Deployment-keeper", "Job-drain", "Job-join":
            arguments = release.arguments(key)
            expect(arguments, (f"--replicas {replicas} " in arguments, arguments.endswith(" " + members(count))), (True, True))
    expect("synchronous replication", {"sync-replication yes", "appendfsync always"} <= {*release.directives}, True)
    release.test_config()


def test_failover_warnings(default):
    """The trial one_shard shows that the remedy works."""
    expect("the warnings by default", "WARNING" in default.notes, False)
    for values, remedy in ({"shards": 1}, "replicas=2"), ({"replicas": 0}, "replicas=1"), ({"shards": 1, "replicas": 2}, None):
        expect(f"the remedy for {values}", re.findall(r"WARNING: .* cannot fail over.* Set (replicas=\d)", Release(**values).notes),
               [remedy] if remedy else [])


def test_memory(default):
    """The sizing guide's bounds must fit the limit. The trial full_cache shows that the node keeps to them."""
    cache = {"storage": {"enabled": False}}
    for limit_mb, values in ((256, cache), (512, {}), (1536, {}), (1024, {"lcores": 4}),
                             (1024, {"directives": {"repl-backlog-size": "400MB", "maxmemory-clients": 200_000_000}})):
        release = Release(memory=f"{limit_mb}Mi", **values)
        *sizes, outputs = release.settings("maxmemory", "maxmemory-clients", "snapshot-memory-limit", "tcp-memory",
                                           "repl-backlog-size", "client-output-buffer-limit")
        data, clients, snapshot, tcp, backlog = (int(size) / 2**20 for size in sizes)
        replica, aof = int(re.search(r"(?:replica|slave) (\d+)", outputs)[1]) / 2**20, 0 if values is cache else 256
        total = 32 + 16 * values.get("lcores", 1) + data + data / 16 + clients + 2 * snapshot + tcp + max(backlog, replica, aof)
        expect(f"{total} MB use {limit_mb}Mi, with {values}",
               (0.85 * limit_mb < total <= limit_mb, min(clients, tcp, replica) > 0, "WARNING" in release.notes), (True, True, False))
    for values, maxmemory, warnings in (({"memory": "3Gi"}, 2048, []), ({"memory": "2Gi"}, 1365, []),
                                        ({"memory": "2Gi", "lcores": 16, "network": {"type": "shared"}}, 1365, ["633mb"])):
        release = Release(**values)
        expect(f"the two-thirds rule, with {values}",
               ([line for line in release.directives if re.search("memory|buffer|backlog", line)],
                re.findall(r"WARNING: .* (\w+)\.", release.notes)), ([f"maxmemory {maxmemory}mb"], warnings))
    refused("at least 512Mi", memory="511Mi")
    refused("at least 256Mi", memory="255Mi", **cache)
    refused("leaves too little for data", memory="512Mi", lcores=16)
    own = Release(memory="256Mi", directives={"maxmemory": "100mb", "client-output-buffer-limit": ["pubsub", "1mb", 0, 0]})
    maxmemory, outputs = own.settings("maxmemory", "client-output-buffer-limit")
    expect("the user's limits, with a warning", (maxmemory, "pubsub 1048576 0 0" in outputs, "WARNING" in own.notes),
           (str(100 * 2**20), True, True))

    (WORK / "own.conf").write_text("maxmemory-clients 7mb\nrepl-backlog-size 7mb\nsnapshot-memory-limit 7mb\ntcp-memory 7mb\n")
    included = Release(directives={"include": str(WORK / "own.conf"), "tcp-memory": "9mb"})
    expect("an included file overrides the chart's bounds, but not later directives",
           included.settings("maxmemory-clients", "repl-backlog-size", "snapshot-memory-limit", "tcp-memory"),
           [str(size_mb * 2**20) for size_mb in (7, 7, 7, 9)])

    live = json.loads(json.dumps(default.as_live()).replace("1536Mi", "256Mi").replace("maxmemory 1024mb", "maxmemory 170mb"))
    kept = Release(live, memory="256Mi")  # over the limits that the chart derives
    expect("an upgrade lowers no maxmemory, but warns", ("maxmemory 170mb" in kept.directives, "WARNING" in kept.notes), (True, True))
    expect("less memory lowers it", "maxmemory 589mb" in Release(default.as_live(), memory="1Gi").directives, True)


def test_cache(default):
    cache = {"storage": {"enabled": False}}
    release = Release(**cache)
    expect("a cache", ("volumeClaimTemplates" in release["StatefulSet"]["spec"], {"appendonly no", 'save ""'} <= {*release.directives},
                       {"name": "data", "emptyDir": {}} in release.pods["StatefulSet"]["volumes"]), (False, True, True))
    evicting = Release(drainAllowsEviction=True)
    expect("only the drain may evict keys, on request",
           ["--allow-eviction" in item.arguments(key) for item, key in (
               (evicting, "Job-drain"), (evicting, "Deployment-keeper"), (release, "Job-drain"))], [True, False, False])
    expect("only a cache bounds its wait for a lost pod",
           ["--sync-resume-timeout 30 --include" in item.arguments("StatefulSet") for item in (release, default)], [True, False])
    refused("needs replicas", replicas=0, **cache)
    refused("needs replicas=2 for a single shard", shards=1, **cache)
    refused("syncReplication needs storage.enabled", syncReplication=True, **cache)
    refused("keeperConnectsOnly needs storage.enabled", keeperConnectsOnly=True, **cache)
    refused("cannot change storage.enabled", default.as_live(), **cache)
    refused("cannot change storage.enabled", release.as_live())


def test_text(default):
    release = Release(memory="3Gi", cpu=0.5, storage={"size": "1Ti", "className": "123"}, podAnnotations={"note": TEXT},
                      image={"tag": "1.10", "pullSecrets": ["no"]}, nodeSelector={"disk": "true"}, zones={"m1": "1"},
                      failureDomain="zone", drainDeadlineSeconds=1770,
                      directives={"masteruser": TEXT, "save": [[900, 1], [60, 10000000]], "appendonly": False,
                                  "repl-backlog-size": 10000000, "shutdown-on-sigterm": "nosave now", "pidfile": ""})
    expect("the directives", release.settings("masteruser", "save", "repl-backlog-size", "shutdown-on-sigterm",
                                              "maxmemory", "availability-zone"),
           [TEXT, "900 1 60 10000000", "10000000", "nosave now", str(2**31), "1"])
    pod = release["StatefulSet"]["spec"]["template"]
    expect("the pod's fields",
           (pod["metadata"]["annotations"]["note"], pod["spec"]["nodeSelector"], release.node["image"][-5:],
            release.node["resources"]["requests"], pod["spec"]["imagePullSecrets"],
            release["StatefulSet"]["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"]),
           (TEXT, {"disk": "true"}, ":1.10", {"cpu": 0.5, "memory": "3Gi"}, [{"name": "no"}], "123"))
    expect("the hook's deadline", release["Job-drain"]["spec"]["activeDeadlineSeconds"], 1770)
    expect("the pull secrets of all pods, because the hook runs before the service account is updated",
           [spec["imagePullSecrets"] for spec in release.pods.values()], [[{"name": "no"}]] * len(release.pods))
    checksums = {item["StatefulSet"]["spec"]["template"]["metadata"]["annotations"]["checksum/directives"]
                 for item in (default, release)}
    expect("changed directives restart the pods", len(checksums), 2)


def test_unquoted_scalars(default):
    """Helm's YAML parser converts them before the chart sees them. The chart restores their text, or refuses them."""
    def render(directives):
        return helm("template", "shop", CHART, "--show-only", "templates/config.yaml", values=f"directives: {{{directives}}}")

    done = render("""user: [[app, on, nopass, "~app:*", +@read], [old, off]], tls-auth-clients-user: off, appendfsync: no,
                     activedefrag: on, redis-compatibility: 7.4, unixsocketperm: 770, maxclients: 1000000,
                     repl-spill-limit: 1e15, bf-error-rate: 0.001, latency-tracking-info-percentiles: [50, 99.9]""")
    expect("helm template: " + done.stderr, done.returncode, 0)
    release = copy.copy(default)
    release.files = yaml.safe_load(done.stdout)["data"]
    expected = {'user app on nopass "~app:*" "+@read"', "user old off", "tls-auth-clients-user off", "appendfsync no",
                "activedefrag yes", "redis-compatibility 7.4", "unixsocketperm 770", "maxclients 1000000",
                "repl-spill-limit 1000000000000000", "bf-error-rate 0.001", "latency-tracking-info-percentiles 50 99.9"}
    expect("the missing lines", expected - {*release.files["directives.conf"].splitlines()}, set())
    release.test_config()

    table = (ROOT / "docs/reference/directives.md").read_text()
    reserved = re.search(r"\$reserved := list (.*?)}}", (CHART / "templates/_directives.tpl").read_text(), re.S)[1]
    texts = {name for name in re.findall(r"^\| `([-\w]+)` \|[^|]*\| string \|", table, re.M) if f'"{name}"' not in reserved}
    expect("the manual lists directives that take any text", "masteruser" in texts, True)
    for ambiguous in ({**dict.fromkeys(texts, "off"), "user": "[no, on]", "rename-command": "[KEYS, n]", "save": "off"},
                      {"unixsocketperm": "0770", "masteruser": "1.10", "user": "[1.10, on]", "maxmemory": "9007199254740993"}):
        done = render(", ".join(f"{name}: {value}" for name, value in ambiguous.items()))
        expect("the refusals: " + done.stderr, {*re.findall(r"directives\.([-\w]+)", done.stderr)}, {*ambiguous})


def test_zones():
    nodes = [{"metadata": {"name": "m10", "labels": {"topology.kubernetes.io/zone": "west"}}}, {"metadata": {"name": "m1"}}]
    release = Release({"Node": {"": {"items": nodes}}}, failureDomain="zone")
    expect("a Node's label", release.files["m10_zone"], "availability-zone west")
    expect("a machine without a zone", release.settings("availability-zone"), ["m1"])


def test_upgrades(default):
    live = default.as_live()
    for shards, events in (2, "pre-upgrade,pre-rollback"), (3, "pre-rollback"), (4, "pre-rollback"):
        release = Release(live, shards=shards)
        expect(f"the hook for {shards} shards", release["Job-drain"]["metadata"]["annotations"]["helm.sh/hook"], events)
        for key in "Secret", "Secret-bus":
            expect(key, release[key], default[key])
        expect("resizing restarts no pod", *(item["StatefulSet"]["spec"]["template"] for item in (release, default)))
    expect("each installation has its own password", Release()["Secret"] == default["Secret"], False)
    refused("cannot change tls.enabled", live, tls={"enabled": True})
    refused("Lower `shards` in one upgrade", live, shards=2, replicas=2)
    for level in 7.0, "7.0":
        refused("7.0 was removed", live, directives={"redis-compatibility": level})
    old = copy.deepcopy(live)
    del old["StatefulSet"][NAME]["metadata"]["labels"]
    refused("Upgrade it to 0.6.0 first", old)
    stopped = copy.deepcopy(live)
    stopped["StatefulSet"][NAME]["spec"]["replicas"] = 0
    for values in {"replicas": 0}, {"shards": 2}:
        expect(f"the hook for {values} after kubectl scale --replicas=0",
               Release(stopped, **values)["Job-drain"]["metadata"]["annotations"]["helm.sh/hook"], "pre-upgrade,pre-rollback")


def test_replication_modes(default):
    expect("the default is the node's", [line for line in default.directives if "sync-" in line], [])
    for value, word in (False, "no"), ("no", "no"), ("auto", "auto"):
        release = Release(directives={"sync-replication": value})
        expect(f"the directive {value!r}", f"sync-replication {word}" in release.directives, True)
    release.test_config()
    refused("For yes, set syncReplication", directives={"sync-replication": True})
    refused("together with syncReplication", syncReplication=True, directives={"sync-replication": "no"})


def test_leaving_sync_replication():
    live = Release(syncReplication=True).as_live()
    refused("would also remove pods", live)
    expect("the pods with the same replicas", Release(live, replicas=2).pod_count, 9)
    expect("a synchronous cluster can shrink", Release(live, syncReplication=True, shards=2).pod_count, 6)


def test_rollbacks():
    """The hook refuses a rollback if, and only if, the upgrade to the same values is refused."""
    shapes = [{}, {"shards": 2, "replicas": 2}, {"syncReplication": True}, {"replicas": 2}]
    releases = [Release(**values) for values in shapes]
    refusals = 0
    for (origin, deployed), (values, target) in itertools.permutations(zip(shapes, releases), 2):
        rollback = target.run_script("Pod-check", deployed.files)
        upgrade = template(values, deployed.as_live())
        expect(f"a rollback from {origin} to {values}: {rollback.stdout}",
               (rollback.returncode, rollback.stderr, rollback.stdout.strip() in upgrade.stderr), (upgrade.returncode, "", True))
        refusals += rollback.returncode
    expect("the number of refusals", refusals, 3)
    expect("the check precedes the drain", int(target["Pod-check"]["metadata"]["annotations"]["helm.sh/hook-weight"]) < 0, True)


def test_rendered_manifests(default):
    """kubectl applies hooks like other objects. Argo CD runs the drain before anything else exists, and on every sync."""
    secrets = {"passwordSecret": "a", "clusterSecret": "b", "tls": {"enabled": True, "existingSecret": "c"}}
    release, again, changed = (Release(OFFLINE, **secrets, **values) for values in ({}, {}, {"keeperAnnotations": {"a": "b"}}))
    expect("a second rendering", again, release)
    expect("the pods", sorted(release.pods), ["Deployment-keeper", "Job-drain", "Job-join", "StatefulSet"])
    for key, phase in ("Job-drain", "PreSync"), ("Job-join", "Sync"):
        metadata = release[key]["metadata"]
        expect(f"{key}: Argo CD's phase, and the name of an immutable Job that has changed",
               (metadata["annotations"]["argocd.argoproj.io/hook"], metadata["name"] == changed[key]["metadata"]["name"]),
               (phase, False))
    expect("the TTL of the join Job, after which the same manifests would readmit drained pods",
           release["Job-join"]["spec"].get("ttlSecondsAfterFinished"), None)
    drain = release.pods["Job-drain"]
    references = [source for item in drain["containers"][0]["env"] for kind, source in item["valueFrom"].items() if kind != "fieldRef"]
    references += [volume["secret"] for volume in drain["volumes"]]
    expect("the objects that the drain needs to start",
           (drain.get("serviceAccountName"), [source for source in references if not source.get("optional")]), (None, []))
    for deployed, drains in ({}, False), ({"pods": "4"}, False), ({"pods": "6"}, False), ({"pods": "10"}, True):
        done = release.run_script("Job-drain", deployed)
        expect(f"the drain from {deployed} to 6 pods", (done.returncode, done.stderr, "--prune-only" in done.stdout), (0, "", drains))
    manual = Release(OFFLINE, options=["--is-upgrade"], serviceAccount={"name": "puller"}, **secrets)
    expect("an existing account, which may have the pull secret", manual.pods["Job-drain"].get("serviceAccountName"), "puller")
    for deployed, drains in ({}, False), ({"pods": "6"}, False), ({"pods": "10"}, True):
        done = manual.run_script("Job-drain", deployed)
        expect(f"the manual's drain from {deployed}", (done.returncode == 0, "--prune-only" in done.stdout), (drains, drains))

    orphaned = {**default.as_live(), "StatefulSet": {}}
    expect("Helm's hook after a failed installation, and for the pods of a deleted StatefulSet",
           [item["Job-drain"]["metadata"]["annotations"]["helm.sh/hook"] for item in (default, Release(orphaned, shards=2))],
           ["pre-rollback", "pre-upgrade,pre-rollback"])


def test_other_secrets(default):
    live = default.as_live()
    other = base64.b64encode(b"other").decode()
    live["Secret"].update({"other": {"data": {"password": other, "secret": other}},
                           "copy": {"data": {**default["Secret"]["data"], **default["Secret-bus"]["data"]}}})
    refused("passwordSecret cannot change", live, passwordSecret="other")
    refused("clusterSecret cannot change", live, clusterSecret="other")
    moved = Release(live, passwordSecret="copy", clusterSecret="copy")
    expect("a copy is accepted", {"name": "bus", "secret": {"secretName": "copy"}} in moved.pods["StatefulSet"]["volumes"], True)
    # The chart would generate a new password.
    refused("passwordSecret cannot change", {**moved.as_live(), "Secret": {"copy": live["Secret"]["copy"]}}, clusterSecret="copy")


def test_tls():
    release = Release(tls={"enabled": True})
    release.test_config()
    for host in f"{NAME}-11.{NAME}.sales.svc", f"{NAME}-ready.sales.svc":
        subprocess.run(["openssl", "verify", "-x509_strict", "-CAfile", "ca.crt", "-verify_hostname", host, "tls.crt"],
                       cwd=WORK / "etc/slotwire-tls", check=True, stdout=subprocess.DEVNULL)
    expect("an upgrade keeps the certificate", Release(release.as_live(), tls={"enabled": True})["Secret-tls"],
           release["Secret-tls"])
    live = release.as_live()
    live["Secret"].update({"other": {"data": {"ca.crt": base64.b64encode(b"other").decode()}},
                           "copy": {"data": release["Secret-tls"]["data"]}})
    refused("tls.existingSecret cannot change", live, tls={"enabled": True, "existingSecret": "other"})
    expect("a Secret with the same CA", "Secret-tls" in Release(live, tls={"enabled": True, "existingSecret": "copy"}), False)
    release = Release(tls={"enabled": True, "existingSecret": "1"}, passwordSecret="2", clusterSecret="3", filesSecret="4")
    expect("generated Secrets", [key for key in release if key.startswith("Secret")], [])
    del release.pods["Pod-check"]  # connects to no node
    for key, pod in release.pods.items():
        secrets = {volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume}
        is_node = key == "StatefulSet"
        expect(key, (is_restricted(pod), secrets, "--cacert" in release.arguments(key)),
               (True, {"1", "3", "4"} if is_node else {"1"}, not is_node))


def test_networks():
    shared = Release(network={"type": "shared"})
    expect("a shared interface", ("--nic af_xdp:eth0,shared" in shared.arguments("StatefulSet"),
                                  "BPF" in shared.node["securityContext"]["capabilities"]["add"]), (True, True))
    network = {"type": "sriov", "addresses": ["fd00::a/64", "fd00::b/64"], "gateway": "fd00::1"}
    sriov = Release(shards=1, lcores=2, network=network, directives=SCRAPERS)
    refused("SR-IOV needs directives.metrics-allow", shards=1, network=network)
    expect("the scrapers on SR-IOV", [line for line in sriov.directives if line.startswith("metrics-allow")],
           ["metrics-allow 198.51.100.0/24 fd01::/64"])
    expect("SR-IOV", (sriov.node["securityContext"]["capabilities"]["add"], sriov.node["resources"]["limits"]["cpu"],
                      "Service-ready" in sriov, sriov.arguments("Pod-test")),
           (["IPC_LOCK"], 3, False, "slotwire cluster diagnose [fd00::a]:6379 [fd00::b]:6379"))
    expect("a link outage restarts no node", [sriov.node[kind + "Probe"]["httpGet"]["path"] for kind in ("startup", "liveness")],
           ["/healthz/lcores"] * 2)
    for release in shared, sriov:
        expect("the privileged pods", [key for key, pod in release.pods.items() if not is_restricted(pod)], ["StatefulSet"])
        release.test_config()


def test_monitoring_and_policy(default):
    rules = yaml.safe_load((ROOT / "configs/monitoring/alerts.yml").read_text())
    expect("the alerts", yaml.safe_load(default["ConfigMap-alerts"]["data"]["slotwire-alerts.yml"]), rules)
    expect("the default scrapers", default["NetworkPolicy"]["spec"]["ingress"][2],
           {"ports": [{"port": 9121}], "from": [{"podSelector": {}}]})
    peer = {"podSelector": {"matchLabels": {"role": "peer"}}}
    release = Release(metrics={"operator": True}, networkPolicy={"clients": [peer], "scrapers": [peer]})
    expect("the operator's objects", (release["PrometheusRule-alerts"]["spec"], "PodMonitor" in release), (rules, True))
    clients, bus, scrapers = (rule["from"] for rule in release["NetworkPolicy"]["spec"]["ingress"])
    expect("the peers", (clients[1:], bus, scrapers), ([peer], [{"podSelector": {"matchLabels": {"app": NAME}}}], [peer]))
    apps = {pod_metadata(release[key])["labels"]["app"] for key in release.pods.keys() - {"Pod-check"}}
    expect("the chart's own pods remain clients", {*clients[0]["podSelector"]["matchExpressions"][0]["values"]}, apps)
    release = Release(metrics={"alerts": False}, networkPolicy={"enabled": False})
    expect("the optional objects", default.keys() - release.keys(), {"ConfigMap-alerts", "NetworkPolicy"})


def pod_metadata(item):
    return item["spec"].get("template", item)["metadata"]


def test_labels(default):
    """The selectors and the claims are immutable, so they keep their one label."""
    release = Release(commonLabels={"team": "on"}, commonAnnotations={"owner": TEXT}, podLabels={"tier": "1000000"},
                      keeperLabels={"tier": "tool"}, metrics={"operator": True, "labels": {"release": "monitor"}},
                      tls={"enabled": True}, image={"tag": "1.10@sha256:" + "0" * 64})
    common = {"app.kubernetes.io/name": "slotwire", "app.kubernetes.io/instance": "shop", "app.kubernetes.io/version": "1.10",
              "app.kubernetes.io/managed-by": "Helm", "team": "on"}
    for key, item in {**release, "the join's removal": release.join_removal}.items():
        labels = item["metadata"]["labels"]
        expect(key, (common.items() - labels.items(), labels["helm.sh/chart"][:9], item["metadata"]["annotations"]["owner"]),
               (set(), "slotwire-", TEXT))
    for key in release.pods:
        labels, role = pod_metadata(release[key])["labels"], key.partition("-")[2]
        expect(f"the pod of {key}", (common.items() - labels.items(), labels["app.kubernetes.io/component"], labels["tier"]),
               (set(), role or "node", "tool" if role else "1000000"))
    expect("the monitor's label", release["PodMonitor"]["metadata"]["labels"]["release"], "monitor")
    nodes = release["StatefulSet"]["spec"]
    expect("the immutable fields", (nodes["selector"], release["Deployment-keeper"]["spec"]["selector"],
                                    nodes["volumeClaimTemplates"][0]["metadata"], release["Service"]["spec"]["selector"]),
           ({"matchLabels": {"app": NAME}}, {"matchLabels": {"app": NAME + "-keeper"}}, {"name": "data"}, {"app": NAME}))
    expect("a new chart alone restarts no node", "helm.sh/chart" in pod_metadata(default["StatefulSet"])["labels"], False)
    refused("label app", podLabels={"app": "shop"})
    names = [item["metadata"]["name"] for item in yaml.safe_load_all(template({"fullnameOverride": "db"}, OFFLINE).stdout) if item]
    expect("the names after fullnameOverride", {name.split("-")[0] for name in names}, {"db"})
    refused("must be a DNS label", fullnameOverride="off")


def test_extensions():
    sidecar, variable = {"name": "proxy", "image": "proxy:1", "args": [TEXT]}, {"name": "TZ", "value": "UTC"}
    volume, mount = {"name": "backup", "emptyDir": {}}, {"name": "backup", "mountPath": "/backup"}
    machines = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": []}}
    spread, source, rule = [{"maxSkew": 2}], [{"secretRef": {"name": "no"}}], {"ports": [{"port": 8080}]}
    release = Release(extraContainers=[sidecar], extraInitContainers=[sidecar], extraEnv=[variable], extraEnvFrom=source,
                      extraVolumes=[volume], extraVolumeMounts=[mount], affinity={"nodeAffinity": machines},
                      topologySpreadConstraints=spread, networkPolicy={"extraIngress": [rule]},
                      serviceAccount={"name": "1", "annotations": {"role": "on"}}, keeperResources={"limits": {"memory": "1Gi"}})
    pod, node = release.pods["StatefulSet"], release.node
    expect("the nodes' pods", (pod["containers"][1:], pod["initContainers"], node["env"][-1], node["envFrom"], pod["volumes"][-1],
                               node["volumeMounts"][-1], sorted(pod["affinity"]), pod["topologySpreadConstraints"]),
           ([sidecar], [sidecar], variable, source, volume, mount, ["nodeAffinity", "podAntiAffinity"], spread))
    expect("the other objects",
           (release["NetworkPolicy"]["spec"]["ingress"][-1], release["ServiceAccount"]["metadata"]["annotations"]),
           (rule, {"role": "on"}))
    for key, pod in release.pods.items():
        expect(key, (pod["affinity"]["nodeAffinity"], pod["serviceAccountName"], pod["containers"][0]["resources"]["limits"]),
               (machines, "1", {"memory": "1536Mi" if key == "StatefulSet" else "1Gi"}))
    refused("volume name tls", extraVolumes=[{"name": "tls", "emptyDir": {}}])
    refused("/extraEnv/0/value", extraEnv=[{"name": "DEBUG", "value": True}])


def test_security_contexts():
    user = {"runAsUser": 1000680000, "runAsGroup": 0, "fsGroup": 1000690000}
    contexts = {"podSecurityContext": user, "containerSecurityContext": {"readOnlyRootFilesystem": False}}
    release = Release(**contexts)
    for key, pod in release.pods.items():
        expect(key, (is_restricted(pod), {field: pod["securityContext"][field] for field in user},
                     pod["containers"][0]["securityContext"]["readOnlyRootFilesystem"]), (True, user, False))
    shared = Release(**contexts, network={"type": "shared"}, adaptSecurityContext="force")
    expect("on a shared interface, root changes to the volume's group",
           ({"name": "SLOTWIRE_USER", "value": "1000680000:1000690000"} in shared.node["env"],
            [shared.node["securityContext"][field] for field in ("runAsUser", "readOnlyRootFilesystem")]), (True, [0, False]))
    openshift = "--api-versions", "security.openshift.io/v1"
    for options, mode, has_ids in (openshift, "auto", False), ((), "force", False), (openshift, "disabled", True):
        text = helm("template", "shop", CHART, *options, values={"adaptSecurityContext": mode}).stdout
        expect(f"the IDs with {mode} {options}",
               (text.count("runAsNonRoot: true"), {*re.findall(r"(runAsUser|runAsGroup|fsGroup):", text)}),
               (4, {*user} if has_ids else set()))


def test_reused_values(default):
    """`helm upgrade --reuse-values` replaces the chart's defaults with those of the deployed chart, which can be those of any
    earlier one."""
    known = ("image shards syncReplication memory lcores cpu storage directives filesSecret passwordSecret clusterSecret tls "
             "failureDomain zones network metrics networkPolicy keeperConnectsOnly drainDeadlineSeconds minReadySeconds "
             "podManagementPolicy podAnnotations keeperAnnotations nodeSelector tolerations priorityClassName runtimeClassName")
    removed = dict.fromkeys(yaml.safe_load((CHART / "values.yaml").read_text()).keys() - known.split())
    release = Release(default.as_live(), **removed, storage={"enabled": None}, networkPolicy={"extraIngress": None})
    expect("the objects that differ", [key for key in default if release[key] != default[key]], [])


def test_examples():
    """They are current, and have the immutable fields, the Secrets and the data directory of the previous release."""
    subprocess.run([ROOT / "scripts/kubernetes-examples", "--check"], check=True, stderr=subprocess.STDOUT)
    for path, policy, count, size in (("container/kubernetes-cluster.yaml", "Parallel", 6, "5Gi"),
                                      ("kubernetes.yaml", "OrderedReady", 3, "20Gi")):
        text = (ROOT / "configs" / path).read_text()
        objects = {(item["kind"], item["metadata"]["name"]): item.get("spec") for item in yaml.safe_load_all(text)}
        nodes = objects["StatefulSet", "slotwire"]
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
        expect(path, [nodes[field] for field in ("serviceName", "selector", "podManagementPolicy", "replicas", "volumeClaimTemplates")],
               ["slotwire", {"matchLabels": {"app": "slotwire"}}, policy, count, [{"metadata": {"name": "data"}, "spec": claim}]])
        expect("the other objects", (objects["Service", "slotwire"]["clusterIP"], objects["Deployment", "slotwire-keeper"]["selector"],
                                     {kind for kind, _ in objects} & {"Secret", "Job", "Pod"}),
               ("None", {"matchLabels": {"app": "slotwire-keeper"}}, set()))
        pod = nodes["template"]["spec"]
        node = pod["containers"][0]
        expect("the Secrets and the volume",
               ({"name": "bus", "secret": {"secretName": "slotwire-bus"}} in pod["volumes"],
                {"secretKeyRef": {"name": "slotwire", "key": "password"}} in [item["valueFrom"] for item in node["env"]],
                {"name": "data", "mountPath": "/var/lib/slotwire"} in node["volumeMounts"]), (True, True, True))
        keeper = objects["Deployment", "slotwire-keeper"]["template"]["spec"]["containers"][0]["args"]
        expect("the keeper moves no slots and changes no roles", "--connect-only" in keeper, True)
        expect("pods that start in order cannot wait for the cluster",
               node["readinessProbe"]["httpGet"]["path"] == "/readyz/local", policy == "OrderedReady")


def main():
    default = Release()
    test_defaults(default)
    test_refusals()
    test_sizes()
    test_failover_warnings(default)
    test_memory(default)
    test_cache(default)
    test_text(default)
    test_unquoted_scalars(default)
    test_zones()
    test_upgrades(default)
    test_replication_modes(default)
    test_leaving_sync_replication()
    test_rollbacks()
    test_rendered_manifests(default)
    test_other_secrets(default)
    test_tls()
    test_networks()
    test_monitoring_and_policy(default)
    test_labels(default)
    test_extensions()
    test_security_contexts()
    test_reused_values(default)
    test_examples()


try:
    end_with(main)
finally:
    shutil.rmtree(WORK)
