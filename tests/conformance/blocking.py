#!/usr/bin/env python3
"""Clients that wait for keys, on this node and on redis-server: the same steps, one after the other; who is
served by a step, with what, and who still waits, must be the same.

usage: blocking.py OURS_HOST THEIRS_PORT [--steps N] [--seed S] [--protocol 2|3] [--clients N]"""
import random
import select
import sys
import time

from tests.conformance import arguments, oracle
from tests.conformance.corrected import is_corrected
from tests.lib.resp import Client

KEYS = [b"a", b"b", b"c", b"{t}x", b"{t}y", b"{t}z"]
# Streams have keys of their own: Redis serves who waits for a list when it replaces a stream, if somebody waits for any stream.
STREAM_KEYS = [b"s", b"u", b"{t}s"]
SIDES = (b"LEFT", b"RIGHT")
PATIENCE_S = 5
SORTED = b"sorted"


def with_sorted_moved(command, to):
    """Redis 7.0 does not wake who waits for a list when SORT puts one in the place of something else."""
    return [command, [b"RENAME", SORTED, to]] if command[0] == b"SORT" else [command]


class Server:
    def __init__(self, host, port, count, protocol):
        self.writer = Client(host, port)
        self.info = Client(host, port)
        self.clients = [Client(host, port) for _ in range(count)]
        for c in self.clients + [self.writer]:
            if protocol == 3:
                c.call("HELLO", "3")
        self.ids = [c.call("CLIENT", "ID") for c in self.clients]

    def waiting(self):
        text = self.info.call("INFO", "clients").decode()
        return int(text.split("blocked_clients:")[1].split("\r\n")[0])

    def settle(self, waiting):
        """Until so many wait; else what there is after a while."""
        end = time.monotonic() + PATIENCE_S
        while self.waiting() != waiting and time.monotonic() < end:
            time.sleep(0.002)
        return self.waiting()

    def answered(self, who):
        """The replies of those who have one."""
        replies = {}
        for i in who:
            if select.select([self.clients[i].sock], [], [], 0)[0]:
                replies[i] = self.clients[i].read()
        return replies

    def answers_of(self, who):
        """Those of who that answer within a while."""
        return {i: self.clients[i].read() for i in who if select.select([self.clients[i].sock], [], [], PATIENCE_S)[0]}


class Game:
    def __init__(self, rng, servers):
        self.rng = rng
        self.servers = servers
        self.waiting = set()
        self.commands = {}  # the last one of each client
        self.stream_ms = 1
        self.log = []

    def key(self):
        return self.rng.choice(KEYS)

    def keys(self):
        return [self.key() for _ in range(self.rng.choice((1, 1, 2, 3)))]

    def value(self):
        return b"%d" % self.rng.randrange(1000)

    def values(self):
        return [self.value() for _ in range(self.rng.choice((1, 1, 1, 2, 3, 5)))]

    def add_entry(self):
        self.stream_ms += self.rng.choice((0, 1, 1))
        return [b"XADD", self.stream(), b"%d-*" % self.stream_ms, b"f", self.value()]

    def stream(self):
        return self.rng.choice(STREAM_KEYS)

    def wait_command(self):
        c = self.rng.choice
        keys = self.keys()
        streams = [self.stream() for _ in range(c((1, 1, 2)))]
        if oracle.differs("blocking:several keys"):
            keys, streams = keys[:1], streams[:1]
        return c((
            lambda: [c((b"BLPOP", b"BRPOP"))] + keys + [b"0"],
            lambda: [c((b"BLPOP", b"BRPOP"))] + keys + [b"0"],
            lambda: [b"BLMPOP", b"0", b"%d" % len(keys)] + keys + [c(SIDES)] + c(([], [b"COUNT", b"2"], [b"COUNT", b"100"])),
            lambda: [b"BLMOVE", self.key(), self.key(), c(SIDES), c(SIDES), b"0"],
            lambda: [b"BRPOPLPUSH", self.key(), self.key(), b"0"],
            lambda: [b"BLPOP", self.key(), c((b"-1", b"x", b"1e400", b"nan"))],
            lambda: [b"BZPOPMIN"] + keys + [b"0"],
            lambda: [b"BZMPOP", b"0", b"%d" % len(keys)] + keys + [c((b"MIN", b"MAX")), b"COUNT", b"2"],
            lambda: [b"XREAD", b"BLOCK", b"0", b"STREAMS"] + streams + [c((b"$", b"$", b"%d" % self.stream_ms)) for _ in streams],
            lambda: [b"XREADGROUP", b"GROUP", b"g", c((b"m", b"n")), b"BLOCK", b"0", b"STREAMS"] + streams + [b">" for _ in streams],
        ))()

    def write_command(self):
        c = self.rng.choice
        return c((
            lambda: [c((b"LPUSH", b"RPUSH")), self.key()] + self.values(),
            lambda: [c((b"LPUSH", b"RPUSH")), self.key()] + self.values(),
            lambda: [c((b"LPUSH", b"RPUSH")), self.key()] + self.values(),
            lambda: [b"DEL", self.key()],
            lambda: [b"DEL", self.key(), self.key()],
            lambda: [b"SET", self.key(), self.value()],
            lambda: [b"RENAME", self.key(), self.key()],
            lambda: [b"COPY", self.key(), self.key(), b"REPLACE"],
            lambda: [b"LMOVE", self.key(), self.key(), c(SIDES), c(SIDES)],
            lambda: [b"LPOP", self.key()],
            lambda: [b"SADD", self.key(), self.value()],
            lambda: [b"ZADD", self.key(), b"1", self.value(), b"2", self.value()],
            lambda: [b"SORT", self.key(), b"STORE", SORTED],
            lambda: [b"LINSERT", self.key(), b"BEFORE", self.value(), self.value()],
            lambda: [b"EXPIRE", self.key(), c((b"-1", b"1000"))],
            self.add_entry,
            self.add_entry,
            lambda: [b"XGROUP", b"CREATE", self.stream(), b"g", b"$", b"MKSTREAM"],
            lambda: [b"XGROUP", c((b"CREATE", b"DESTROY")), self.stream(), b"g"] + c(([], [b"0"])),
            lambda: [b"XTRIM", self.stream(), b"MAXLEN", b"1"],
            lambda: [c((b"RENAME", b"RENAME", b"COPY")), self.stream(), self.stream()],
            lambda: [c((b"DEL", b"SADD")), self.stream(), self.value()],
            lambda: [b"FLUSHALL"],
        ))()

    def look(self):
        return ([[b"LRANGE", k, b"0", b"-1"] for k in KEYS] + [[b"TYPE", k] for k in KEYS] +
                [[b"XPENDING", k, b"g"] for k in STREAM_KEYS])

    def both(self, act):
        return [act(s) for s in self.servers]

    def check(self, what, replies):
        if replies[0] != replies[1]:
            raise AssertionError("%s\n  ours   %r\n  theirs %r\nwho waited, the longest first:\n  %s\nsteps:\n  %s" % (
                what, replies[0], replies[1],
                "\n  ".join("%d: %r" % c for c in self.commands.items() if c[0] in self.waiting),
                "\n  ".join(self.log[-25:])))

    def settle(self, what, extra=()):
        """theirs is settled when it has answered; ours must come to the same."""
        theirs = self.servers[1].waiting()
        ours = self.servers[0].settle(theirs)
        self.check("%s: how many wait" % what, [ours, theirs])
        who = sorted(self.waiting | set(extra))
        answers = self.servers[1].answered(who)
        time_left = time.monotonic() + PATIENCE_S
        while len(answers) < len(who) - theirs and time.monotonic() < time_left:
            answers.update(self.servers[1].answered([i for i in who if i not in answers]))
        served = self.servers[0].answers_of(sorted(answers))
        served.update({i: answers[i] for i in served if is_corrected(self.commands[i].split(), served[i], answers[i])})
        self.check("%s: who is served" % what, [served, answers])
        early = self.servers[0].answered([i for i in who if i not in answers])
        self.check("%s: who is served" % what, [early, {}])
        self.waiting = set(i for i in who if i not in answers)

    def step(self):
        r = self.rng.random()
        idle = [i for i in range(len(self.servers[0].clients)) if i not in self.waiting]
        if r < 0.4 and idle:
            i, command = self.rng.choice(idle), self.wait_command()
            self.log.append("client %d: %r" % (i, b" ".join(command)))
            self.commands.pop(i, None)
            self.commands[i] = b" ".join(command)
            for s in self.servers:
                before = s.waiting()
                s.clients[i].send(*command)
                end = time.monotonic() + PATIENCE_S
                while s.waiting() == before and not select.select([s.clients[i].sock], [], [], 0.001)[0]:
                    if time.monotonic() > end:
                        raise AssertionError("neither waits nor answers: %r" % command)
            self.settle("a client that waits", [i])
        elif r < 0.45 and self.waiting:
            i = self.rng.choice(sorted(self.waiting))
            how = self.rng.choice(([], [b"TIMEOUT"], [b"ERROR"]))
            self.log.append("unblock %d %r" % (i, how))
            self.check("CLIENT UNBLOCK", self.both(lambda s: s.writer.call("CLIENT", "UNBLOCK", s.ids[i], *how)))
            self.settle("unblock")
        else:
            commands = [self.write_command() for _ in range(self.rng.choice((1, 1, 1, 2, 4)))]
            if len(commands) > 1 and self.rng.random() < 0.6:
                commands = [[b"MULTI"]] + commands + [[b"EXEC"]]
            commands += self.look()
            commands = [c for command in commands for c in with_sorted_moved(command, self.key())]
            self.log.append("writer: %r" % [b" ".join(c) for c in commands[:-len(self.look())]])
            replies = self.both(lambda s: s.writer.pipeline(commands))
            self.check("a write", replies)
            self.settle("a write")


def main():
    p = arguments.parser()
    p.add_argument("--steps", type=int, default=3000)
    p.add_argument("--protocol", type=int, default=2)
    p.add_argument("--clients", type=int, default=6)
    a = p.parse_args()
    seed = a.seed
    print("blocking: seed %d, %d steps, RESP%d" % (seed, a.steps, a.protocol), flush=True)
    servers = [Server(a.ours, a.ours_port, a.clients, a.protocol),
               Server("127.0.0.1", a.theirs_port, a.clients, a.protocol)]
    for s in servers:
        s.writer.call("FLUSHALL")
    game = Game(random.Random(seed), servers)
    try:
        for _ in range(a.steps):
            game.step()
    except AssertionError as e:
        print("DIFFERENCE (--seed %d --protocol %d)\n%s" % (seed, a.protocol, e))
        return 1
    print("blocking: %d steps, no difference" % a.steps)
    return 0


if __name__ == "__main__":
    sys.exit(main())
