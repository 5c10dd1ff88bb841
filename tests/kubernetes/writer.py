"""A stock cluster client, redis-py, that keeps writing new keys to all shards and records which were acknowledged."""
import collections
import itertools
import threading
import time

import redis
from redis.exceptions import RedisClusterException

from tests.kubernetes import dataset
from tests.kubernetes.fixture import PATIENCE_S, eventually
from tests.kubernetes.installation import NAME
from tests.lib.cluster import Failed, expect, within

CLIENT_ERRORS = (redis.RedisError, RedisClusterException, OSError)
TIMEOUT_S = 2  # of the client's sockets
PAUSE_S = 0.02  # between writes
STALL_GOAL_S = 2
ENOUGH_WRITES = 100  # to reach every shard


class Writer:
    """Writes while its "with" block runs, from before the block's first statement until after its last.

    The first Writer of an installation stores the dataset.
    """

    def __init__(self, site, service=f"{NAME}-ready"):
        self.site, self.prefix = site, f"{time.monotonic_ns()}:"
        self.options = {"host": site.host(service), "socket_timeout": TIMEOUT_S, "socket_connect_timeout": TIMEOUT_S,
                        **site.client_options}
        self.acknowledged, self.errors, self.longest_stall_s = [], collections.Counter(), 0
        self.stopped, self.thread = threading.Event(), threading.Thread(target=self.write, daemon=True)

    def __enter__(self):
        self.client = eventually("the client connects", self.connect)
        if not self.site.has_dataset:
            dataset.store(self.client)
            self.site.has_dataset = True
        self.thread.start()
        self.await_progress()
        return self

    def __exit__(self, failure, *_):
        try:
            if not failure:
                self.await_progress()
        finally:
            self.stopped.set()
            self.thread.join(PATIENCE_S)

    def connect(self):
        try:
            return redis.RedisCluster(**self.options)
        except CLIENT_ERRORS as error:
            raise Failed(f"{self.options['host']}: {error}") from None

    def write(self):
        last = time.monotonic()
        for number in itertools.count():
            if self.stopped.wait(PAUSE_S):
                return
            key = f"{self.prefix}{number}"
            try:
                self.client.set(key, key)
            except CLIENT_ERRORS as error:
                self.errors[type(error).__name__] += 1
                continue
            now = time.monotonic()
            if now - last > STALL_GOAL_S:
                print(f"{time.strftime('%T')} a stall of {now - last:.1f} s has ended")
            self.longest_stall_s, last = max(self.longest_stall_s, now - last), now
            self.acknowledged.append(key)

    def await_progress(self):
        """Waits for enough consecutive acknowledgements to show that every shard accepts writes."""
        errors, start = self.errors.total(), len(self.acknowledged)

        def progressed():
            nonlocal errors, start
            if self.errors.total() != errors:
                errors, start = self.errors.total(), len(self.acknowledged)
            return len(self.acknowledged) >= start + ENOUGH_WRITES
        within(PATIENCE_S, f"{ENOUGH_WRITES} writes in a row succeed", progressed)

    def report(self, what):
        """Checks the dataset with a new client, and prints the figures. Returns the acknowledged keys that are lost."""
        with eventually("the client connects", self.connect) as client:
            expect(f"{what}: the number of lost keys of the dataset", len(dataset.missing(client, dataset.items())), 0)
            lost = dataset.missing(client, ((key, key.encode()) for key in self.acknowledged))
        print(f"{what}: {len(self.acknowledged)} writes acknowledged, {len(lost)} lost, {self.errors.total()} failed",
              f"{dict(self.errors)}, longest stall {self.longest_stall_s:.2f} s")
        return lost

    def check_undisturbed(self, what):
        """Checks the goals for a planned change."""
        expect(f"{what}: the lost writes", self.report(what), [])
        if self.longest_stall_s > STALL_GOAL_S:
            raise Failed(f"{what}: the client stalled for {self.longest_stall_s:.1f} s; the goal is {STALL_GOAL_S} s")
