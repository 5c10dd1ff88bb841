"""The agent, which owns every process and file of a run on one machine, including the local one.

It answers one JSON request for each line of its standard input; an empty line is a heartbeat. It removes its processes
and its directory at the end of the input, after a signal, or when the heartbeats stop. It reaches servers only through
Unix sockets in their private directories."""
import contextlib
import ctypes
import json
import os
import resource
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from tools import VERSION
from tools.benchmark.hardware import hardware, kernel_link, physical_cores, read_text, thread_counters
from tools.benchmark.options import Failure

PROGRAM = os.path.abspath(sys.argv[0])
REPLY_MARK = b"slotwire-benchmark-reply "  # login scripts may write to standard output too
REQUEST_SECONDS = 30  # the limit for a wait within a request
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM
PR_SET_PDEATHSIG = 1


def ignore_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)


def interrupt_once(*_: object) -> None:
    """Handles a signal, and keeps a second one from interrupting the cleanup."""
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)  # Python reports a pending signal that has become SIG_IGN
    raise KeyboardInterrupt


def leave_sudo() -> None:
    """Becomes the user who ran sudo, and gives that user the working directory. Only DPDK ports need root."""
    user, group = int(os.environ.get("SUDO_UID", 0)), int(os.environ.get("SUDO_GID", 0))
    if user and os.geteuid() == 0:
        for file in *os.listdir(), ".":
            os.chown(file, user, group)
        os.initgroups(os.environ.get("SUDO_USER", ""), group)
        os.setgid(group)
        os.setuid(user)


class Agent:
    """Each public method is a request."""

    def __init__(self) -> None:
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.directory, self.home = "", os.getcwd()

    def begin(self, directory: str, nic: str) -> dict[str, Any]:
        self.directory = os.path.abspath(tempfile.mkdtemp(prefix="slotwire-benchmark.", dir=directory))
        os.chmod(self.directory, 0o711)  # each process has a private directory in it, possibly as another user
        os.chdir(self.directory)  # the path of a Unix socket must be short
        return {"version": VERSION, "directory": self.directory, "hardware": hardware(), "cores": physical_cores(nic),
                "boot": read_text("/proc/sys/kernel/random/boot_id"), "network": os.readlink("/proc/self/ns/net")}

    def find(self, program: str) -> str:
        path = os.pathsep.join([os.path.dirname(PROGRAM), *os.get_exec_path()])
        return shutil.which(os.path.join(self.home, program) if "/" in program else program, path=path) or ""

    def _command(self, words: list[str]) -> list[str]:
        if not self.find(words[0]):
            raise Failure(f"{words[0]} is not installed")
        return [self.find(words[0]), *words[1:]]

    def run(self, words: list[str], text: str = "") -> tuple[int, str]:
        result = subprocess.run(self._command(words), input=text.encode(), stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, timeout=REQUEST_SECONDS)
        return result.returncode, result.stdout.decode(errors="replace").strip()

    def link(self, ip: str) -> dict[str, float]:
        return kernel_link(ip)

    def symlink(self, target: str, name: str) -> None:
        """Gives a file a short name in the agent's directory, because the path of a Unix socket is limited."""
        with contextlib.suppress(FileExistsError):
            os.symlink(target, name)

    def start(self, name: str, words: list[str], cpus: list[int], files: dict[str, str]) -> None:
        """Starts a process in a new directory. The generator's output goes to read(), a server's to its log."""
        def prepare() -> None:
            if words[0] not in ("slotwire", "slotwire-loadgen"):
                leave_sudo()  # first, because it clears the signal below
            ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))  # the agent may be killed
            os.sched_setaffinity(0, cpus)
            files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
            resource.setrlimit(resource.RLIMIT_NOFILE, (min(files_max, 1 << 17), files_max))
        os.mkdir(name, 0o700)
        for file, text in files.items():
            Path(name, file).write_text(text)
        try:
            with open(f"{name}/log", "wb") as log:
                self.processes[name] = subprocess.Popen(
                    self._command(words), cwd=name, stdin=subprocess.DEVNULL, stderr=log, preexec_fn=prepare,
                    stdout=subprocess.PIPE if name == "generator" else log, start_new_session=True)
        except subprocess.SubprocessError:
            raise Failure(f"cannot run the {name} on the CPUs {cpus}")
        finally:
            if name not in self.processes:
                shutil.rmtree(name)

    def pin_io_threads(self, name: str, cpus: list[int]) -> None:
        """Gives the main thread and each I/O thread a CPU. The kernel does not spread threads over isolated CPUs."""
        pid = self.processes[name].pid
        threads = [int(tid) for tid, thread in thread_counters(pid).items() if thread["name"].startswith("io_thd")]
        for tid, cpu in zip([pid, *threads], cpus):
            os.sched_setaffinity(tid, [cpu])

    def _exited(self, name: str) -> Failure:
        return Failure(f"the {name} exited with status {self.processes[name].returncode}:\n" +
                       "\n".join(self.file(name, "log").splitlines()[-6:]))

    def file(self, name: str, file: str) -> str:
        return read_text(f"{name}/{file}")[-65536:]

    def read(self) -> Any:
        """Waits up to a second for output of the generator. Returns None when it has exited successfully."""
        process = self.processes["generator"]
        assert process.stdout
        if not select.select([process.stdout], [], [], 1)[0]:
            return ""
        data = os.read(process.stdout.fileno(), 65536)
        if not data and process.wait(REQUEST_SECONDS):
            raise self._exited("generator")
        return data.decode(errors="replace") or None

    def ask(self, name: str, password: str, words: list[Any]) -> str:
        """Runs a command whose reply is not an array."""
        if self.processes[name].poll() is not None:
            raise self._exited(name)
        with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as replies:
            connection.settimeout(REQUEST_SECONDS)
            connection.connect(f"{name}/socket")
            connection.sendall("".join(f"*{len(command)}\r\n" + "".join(f"${len(str(w))}\r\n{w}\r\n" for w in command)
                                       for command in (["AUTH", password], words)).encode())
            replies.readline()
            line = replies.readline().decode(errors="replace").strip()
            if not line or line[0] == "-":
                raise ConnectionError(f"the {name} did not execute {words[0]}: {line or 'connection closed'}")
            return replies.read(int(line[1:])).decode(errors="replace") if line[0] == "$" else line[1:]

    def ready(self, name: str, password: str) -> bool:
        try:
            return "loading:0" in self.ask(name, password, ["INFO", "persistence"]).split()
        except (FileNotFoundError, ConnectionError):
            return False

    def sample(self, names: list[str], password: str, sections: list[str]) -> list[dict[str, Any]]:
        samples = []
        for name in names:
            text = self.ask(name, password, ["INFO", *sections])
            samples.append({"time": time.monotonic(), "threads": thread_counters(self.processes[name].pid),
                            "info": dict(line.split(":", 1) for line in text.splitlines() if ":" in line)})
        return samples

    def stop(self) -> None:
        """Ends all processes. SIGTERM comes first, so that they close their ports."""
        for process in self.processes.values():
            process.terminate()
        deadline = time.monotonic() + 10
        for name, process in list(self.processes.items()):
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(0, deadline - time.monotonic()))
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            if process.stdout:
                process.stdout.close()
            shutil.rmtree(name, ignore_errors=True)
            del self.processes[name]


def serve_agent(timeout: int) -> None:
    agent = Agent()
    for number in STOP_SIGNALS:
        signal.signal(number, interrupt_once)
    try:
        signal.alarm(timeout)
        for line in sys.stdin:
            if not line.strip():
                signal.alarm(timeout)
                continue
            signal.alarm(timeout + REQUEST_SECONDS)
            try:
                request, *arguments = json.loads(line)
                reply = {"result": getattr(agent, request)(*arguments)}
            except (Failure, OSError, ValueError, subprocess.SubprocessError) as error:
                reply = {"error": str(error)}
            signal.alarm(timeout)  # a write to a lost connection can block too
            sys.stdout.buffer.write(REPLY_MARK + json.dumps(reply).encode() + b"\n")
            sys.stdout.buffer.flush()
        ignore_signals()
    except (KeyboardInterrupt, OSError):
        ignore_signals()
    finally:
        agent.stop()
        if agent.directory:
            shutil.rmtree(agent.directory, ignore_errors=True)
