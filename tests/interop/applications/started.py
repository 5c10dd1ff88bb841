"""Child processes of the application tests. Importing this module also adds tests/lib to the import path."""
import os
import signal
import subprocess
import tempfile


class Started:
    """A context manager that runs a program in its own process group and kills the group on exit. Prints the program's
    output if the test fails."""

    def __init__(self, *command, **environment):
        self.command = command
        self.log = tempfile.TemporaryFile()
        self.process = subprocess.Popen(
            command, stdout=self.log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL, start_new_session=True,
            env=dict(os.environ, **environment))

    def runs(self):
        return self.process.poll() is None

    def output(self):
        self.log.seek(0)
        return self.log.read().decode(errors="replace")

    def kill(self):
        """Sends SIGKILL to the whole process group."""
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        self.process.wait()

    def end(self, seconds=100):
        """Sends SIGTERM and returns the exit status."""
        self.process.terminate()
        return self.process.wait(seconds)

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.kill()
        if kind:
            print("--- %s\n%s" % (" ".join(self.command), "\n".join(self.output().splitlines()[-40:])), flush=True)
        self.log.close()
