"""A real Kubernetes of three machines. The test joins its network, which has no route out.

The programs and images are those that tests/kubernetes/run has put in SLOTWIRE_KUBERNETES.
"""
import contextlib
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.kubernetes import volumes
from tests.kubernetes.control_plane import SERVICES, ControlPlane
from tests.kubernetes.host import run, user_namespace
from tests.kubernetes.machine import SANDBOX_IMAGE, Machine
from tests.kubernetes.sandbox import sandbox
from tests.kubernetes.sandbox_image import sandbox_image
from tests.lib.cluster import Failed

MACHINES = 3
PATIENCE_S = 300
TOOLS = Path(os.environ["SLOTWIRE_KUBERNETES"], "tools")
IMAGES = Path(os.environ["SLOTWIRE_KUBERNETES"], "images")


def eventually(what, check):
    """Repeats a function until it no longer raises Failed, and returns its result. Most start processes, so it is slow."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return check()
        except Failed as failure:
            if time.monotonic() > deadline:
                raise Failed(f"not within {PATIENCE_S} s: {what}: {failure}") from None
        time.sleep(1)


def refusal(what, action):
    """Returns the error of an action that must fail."""
    try:
        action()
    except Failed as failure:
        return str(failure)
    raise Failed(f"{what} has succeeded")


class Kubernetes:
    def __init__(self, work, cgroup):
        self.work, self.images = work, set()
        # The build directory may be closed to the fixture's root.
        (work / "tools").mkdir()
        run("mount", "-o", "bind,ro", TOOLS, work / "tools")
        with user_namespace() as users:
            self.control = ControlPlane(work, cgroup, users)
            self.control.adopt_test()
            self.machines = [Machine(number, self.control, cgroup, users) for number in range(1, MACHINES + 1)]
        self.environment = {**self.control.environment, "KUBECONFIG": str(self.control.kubeconfig)}
        self.add_routes()
        (work / "pause.tar").write_bytes(sandbox_image(TOOLS / "pause", SANDBOX_IMAGE))
        self.load_image(work / "pause.tar")
        eventually("the API server is ready", lambda: self.kubectl("get", "--raw", "/readyz"))
        self.control.start_api_clients()
        for machine in self.machines:
            machine.join()
        self.create(*volumes.storage_classes())
        nodes = [f"node/{machine.name}" for machine in self.machines]
        eventually("the machines are ready", lambda: self.kubectl("wait", "--for=condition=Ready", *nodes))

    def add_routes(self):
        for host in self.control, *self.machines:
            for machine in self.machines:
                if machine is not host:
                    host.run("ip", "route", "add", machine.pods, "via", machine.address)
        # The test reaches the Services through the first machine, which must therefore not be frozen.
        self.control.run("ip", "route", "add", SERVICES, "via", self.machines[0].address)

    def load_image(self, archive):
        if archive not in self.images:
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda machine: machine.load_image(archive), self.machines))
            self.images.add(archive)

    def tool(self, *command, stdin=None):
        return run(*command, stdin=stdin, env=self.environment)

    def kubectl(self, *arguments, stdin=None):
        return self.tool("kubectl", *arguments, stdin=stdin)

    def create(self, *objects):
        self.kubectl("create", "--validate=false", "-f", "-",
                     stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


@contextlib.contextmanager
def kubernetes():
    """Yields a running Kubernetes. Prints the end of its daemons' logs if it does not start."""
    with sandbox() as (work, cgroup):
        try:
            started = Kubernetes(work, cgroup)
        except Failed:
            for log in sorted(work.glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-10:], sep="\n")
            raise
        yield started
