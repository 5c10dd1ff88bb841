"""Random background writes for replication tests. Needs tests/conformance in the import path."""
import random
import threading

from tests.conformance.generate import Generator
from tests.conformance.generate_scripts import script_of
from tests.lib.resp import Client
from tests.lib.stock import untold

# These would block or disrupt the load, the server or the connection.
NOT_LOAD = {b"CLIENT", b"CONFIG", b"DEBUG", b"FLUSHALL", b"FLUSHDB", b"MONITOR", b"QUIT", b"RESET", b"HELLO", b"AUTH",
            b"SUBSCRIBE", b"PSUBSCRIBE", b"SSUBSCRIBE", b"BLPOP", b"BRPOP", b"BLMOVE", b"BRPOPLPUSH", b"BLMPOP",
            b"BZPOPMIN", b"BZPOPMAX", b"BZMPOP", b"XREAD", b"XREADGROUP", b"SHUTDOWN", b"WAIT", b"MULTI", b"WATCH"}


class Load:
    """A context manager that runs clients with random commands of all families, some in transactions or scripts."""

    def __init__(self, address, seed, clients=2, but=()):
        self.address, self.left_out = address, NOT_LOAD.union(but)
        self.stop, self.written = threading.Event(), 0
        self.threads = [threading.Thread(target=self.run, args=(seed * 100 + i,), daemon=True) for i in range(clients)]

    def command(self, generator):
        while True:
            words = generator.command()
            if words and words[0].upper() not in self.left_out and not untold(words):
                return words

    def run(self, seed):
        rng = random.Random(seed)
        generator, client = Generator(rng), Client(*self.address)
        while not self.stop.is_set():
            commands = [self.command(generator) for _ in range(rng.choice((1, 5, 20)))]
            if rng.random() < 0.2:
                commands = [script_of(rng, commands[:5]).words()] * 2 + commands[5:]
            if rng.random() < 0.3:
                commands = [[b"MULTI"], *commands, [b"EXEC"]]
            client.pipeline(commands)
            self.written += len(commands)
        client.close()

    def __enter__(self):
        for t in self.threads:
            t.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for t in self.threads:
            t.join(30)
