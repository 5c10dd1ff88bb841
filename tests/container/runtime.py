"""Imitates a container runtime with namespaces, for the scripts in configs/container.

The image is a read-only root directory with the host's /usr, the node and those scripts. A container is PID 1 of its
namespace, runs without capabilities, and has an address 10.77.0.N on a bridge. The test is 10.77.0.254.
"""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.lib.cluster import Failed, expect, within

ROOT = Path(__file__).resolve().parents[2]
PATIENCE = 180  # seconds
VOLUME_MODE = int(re.search(r"chmod (\d+) /var/lib/slotwire", Path(ROOT, "Containerfile").read_text())[1], 8)
IMAGE_USER = 54321  # slotwire
CONFIG = (ROOT / "configs/slotwire.conf.in").read_text().replace("@data@", "/var/lib/slotwire").replace(
    "@log@", "/var/log/slotwire")
# The leak checker needs ptrace, which a user may be denied.
ENVIRONMENT = {"PATH": "/image:/usr/sbin:/usr/bin:/sbin:/bin", "ASAN_OPTIONS": "detect_leaks=0"}


def shell(script, *arguments):
    subprocess.run(["sh", "-ec", script, "sh", *map(str, arguments)], check=True)


def eventually(what, done):
    """Polls slowly, because some conditions start processes."""
    within(PATIENCE, what, lambda: done() or time.sleep(0.25))


class Image:
    def __init__(self, work):
        self.work, self.root, self.containers = work, work / "root", []
        shell("""
            mount -t tmpfs -o mode=755 none "$1"; mount -t tmpfs none /run; cd "$1"
            mkdir -p root/image root/etc/slotwire root/var/lib/slotwire root/dev/net root/dev/shm root/proc root/sys root/tmp; cd root
            for d in usr bin sbin lib lib64; do
              if [ -L /$d ]; then cp -P /$d .; elif [ -d /$d ]; then mkdir $d; mount -o bind,ro /$d $d; fi
            done
            touch image/slotwire; mount -o bind,ro "$2" image/slotwire
            mknod -m 666 dev/null c 1 3; mknod -m 666 dev/urandom c 1 9; ln -s /proc/self/fd dev/fd
            cp /etc/ld.so.cache etc; echo 'hosts: files' > etc/nsswitch.conf
            ip link set lo up; ip link add pods address 02:00:00:00:00:fe up type bridge
            ip addr add 10.77.0.254/24 dev pods
            """, work, Path(os.environ.get("SLOTWIRE_BUILD", ROOT / "build"), "main/slotwire").resolve())
        for script in ROOT.glob("configs/container/slotwire-*"):
            shutil.copyfile(script, self.root / "image" / script.name)
            (self.root / "image" / script.name).chmod(0o755)
        self.write("/etc/slotwire/slotwire.conf", CONFIG)

    def write(self, path, text):
        (self.root / path[1:]).write_text(text)


class Container:
    def __init__(self, image, name, number, arguments, environment=None, user=12345, capabilities="-all"):
        """The volume belongs to the name, and outlives the container."""
        self.name, self.ip, self.user, self.capabilities = name, f"10.77.0.{number}", str(user), capabilities
        self.environment = {**ENVIRONMENT, **(environment or {})}
        self.netns = f"c{len(image.containers)}"
        self.volume, self.output = image.work / name, image.work / f"{self.netns}.log"
        if not self.volume.exists():
            self.volume.mkdir()
            os.chown(self.volume, IMAGE_USER, 0)
        self.volume.chmod(VOLUME_MODE)
        # The MAC address follows the IP address, so that the neighbours' ARP entries remain valid.
        shell("""ip netns add $1; ip link add $1 master pods up type veth peer name eth0 address $3 netns $1
                 printf 'link set lo up\nlink set eth0 up\naddr add %s/24 dev eth0\n' $2 | ip -n $1 -batch -""",
              self.netns, self.ip, f"02:00:00:00:00:{number:02x}")
        enter = """mount --rbind "$1" "$1"; mount -o remount,bind,ro "$1"; mount --bind "$2" "$1/var/lib/slotwire"
                   mount -t tmpfs none "$1/dev/shm"
                   mount -t proc none "$1/proc"; mount --rbind /sys "$1/sys"; root=$1; shift 2; exec chroot "$root" "$@" """
        with self.output.open("w") as output:
            self.process = subprocess.Popen(
                ["ip", "netns", "exec", self.netns, "unshare", "--pid", "--kill-child", "sh", "-ec", enter, "sh",
                 image.root, self.volume, *self.as_user(), "slotwire-entrypoint", *arguments],
                env=self.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        image.containers.append(self)

    def as_user(self):
        """A runtime gives group 0 to a user that the image does not know."""
        return ["setpriv", "--reuid", self.user, "--regid", "0", "--clear-groups", "--no-new-privs",
                *(f"--{name}={self.capabilities}" for name in ("bounding-set", "inh-caps", "ambient-caps"))]

    def pid(self):
        return int(subprocess.check_output(["pgrep", "-P", str(self.process.pid)]))

    def log(self):
        return self.output.read_text(errors="replace")

    def wait_for_log(self, text):
        def logged():
            exited = self.process.poll() is not None
            found = text in self.log()
            if exited and not found:
                raise Failed(f"{self.name} has exited without logging {text!r}")
            return found
        within(PATIENCE, f"{self.name} logs {text!r}", logged)

    def exec(self, *command):
        return subprocess.run(["nsenter", "--target", str(self.pid()), "--mount", "--net", "--pid", "--root", "--wd",
                               *self.as_user(), *command], env=self.environment, capture_output=True, text=True)

    def wait(self):
        """Returns the exit code, and releases the address."""
        code = self.process.wait(PATIENCE)
        shell("ip link del $1; ip netns del $1", self.netns)
        return code


def stop(*containers, kill=False):
    for pid in [container.pid() for container in containers]:
        os.kill(pid, signal.SIGKILL if kill else signal.SIGTERM)
    for container in containers:
        code = container.wait()
        expect(f"exit code of {container.name}", 0 if kill else code, 0)


@contextlib.contextmanager
def own_image():
    """Restarts the test in its own namespaces, and yields an Image. Prints the logs after a failure."""
    if not os.environ.get("SLOTWIRE_OWN_NETWORK"):
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   {**os.environ, "SLOTWIRE_OWN_NETWORK": "1"})
    os.umask(0o022)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    work = Path(tempfile.mkdtemp(prefix="slotwire-container."))
    image = Image(work)
    try:
        yield image
    except BaseException:
        for container in image.containers[-8:]:
            print(f"--- {container.name} at {container.ip}", *container.log().splitlines()[-25:], sep="\n")
        raise
    finally:
        for container in image.containers:
            # A change of the user cancels unshare's --kill-child.
            if container.process.poll() is None:
                with contextlib.suppress(subprocess.CalledProcessError, ProcessLookupError):
                    os.kill(container.pid(), signal.SIGKILL)
            container.process.kill()
            container.process.wait()
        shell('umount -l "$1"; rmdir "$1"', work)
