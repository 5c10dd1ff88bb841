"""Imitates computers with namespaces. They share one user namespace, whose root has no privileges on the real host."""
import contextlib
import os
import subprocess
from pathlib import Path

from tests.kubernetes.sandbox import ROOT_ID
from tests.lib.cluster import Failed, within


def run(*command, stdin=None, **options):
    """Returns the output of a command, and raises Failed if it fails. `stdin` is a text or an open file."""
    source = {"input": stdin} if isinstance(stdin, str) else {"stdin": stdin or subprocess.DEVNULL}
    words = list(map(str, command))
    result = subprocess.run(words, capture_output=True, text=True, **source, **options)
    if result.returncode != 0:
        raise Failed(f"{' '.join(words)[-300:]}: status {result.returncode}: {result.stdout[-2000:]}{result.stderr[-2000:]}")
    return result.stdout


@contextlib.contextmanager
def user_namespace():
    """Yields the path of a new user namespace. Afterwards, it exists for as long as it has processes."""
    with subprocess.Popen(["unshare", "--user", "sh", "-c", "echo; read -r _"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        for name in "uid_map", "gid_map":
            Path(f"/proc/{holder.pid}/{name}").write_text(f"0 {ROOT_ID} 65536")
        yield f"/proc/{holder.pid}/ns/user"


class Host:
    """Has its own network, mounts, processes and cgroups. Its network starts without any link."""

    def __init__(self, name, work, parent_cgroup, users):
        self.name, self.work, self.cgroup = name, work, parent_cgroup.child(name)
        tools = work / "tools"
        self.environment = {"PATH": f"{tools}/conda/bin:{tools}/debian/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                            "HOME": str(work)}
        # The kubelet would find the real cgroups, and the user namespace has no permission to unmount them.
        hide_cgroups = ["unshare", "--mount", "sh", "-ec", 'umount -R /sys/fs/cgroup; exec "$@"', "sh"]
        isolate = ["nsenter", f"--user={users}", "unshare", "--net", "--mount", "--uts", "--ipc", "--cgroup", "--pid",
                   "--fork", "--mount-proc"]
        self.process = subprocess.Popen([*self.cgroup.prefix(), *hide_cgroups, *isolate, tools / "pause"],
                                        env=self.environment, cwd=work, stdin=subprocess.DEVNULL, start_new_session=True)
        within(60, f"{name} has started", self.find_first_process)
        self.shell('hostname "$1"; mount -t sysfs none /sys; mount -t tmpfs none /run; ip link set lo up', name)

    def find_first_process(self):
        if self.process.poll() is not None:
            raise Failed(f"cannot create the namespaces of {self.name}")
        found = subprocess.run(["pgrep", "--parent", str(self.process.pid), "--exact", "pause"], capture_output=True)
        self.pid = int(found.stdout or 0)
        return self.pid != 0

    def run(self, *command, stdin=None):
        return run(*self.cgroup.prefix(), "nsenter", "--target", self.pid, "--all", "env", "-C", self.work, *command,
                   stdin=stdin, env=self.environment, start_new_session=True)

    def shell(self, script, *arguments):
        return self.run("sh", "-ec", script, "sh", *arguments)

    def start(self, program, *arguments):
        """Starts a daemon, whose output goes to NAME.PROGRAM.log in the work directory."""
        self.shell('log=$1; shift; "$@" >> "$log" 2>&1 &', f"{self.name}.{program}.log", program, *arguments)

    def write(self, path, text):
        """Writes a file as this host's root. A relative path is in the work directory."""
        self.run("install", "-D", "-m", "600", "/dev/null", path)
        self.run("tee", path, stdin=text)

    def adopt_test(self):
        """Moves the test, and the programs that it starts from now on, into this host's network."""
        with open(f"/proc/{self.pid}/ns/net") as network:
            os.setns(network, os.CLONE_NEWNET)
