"""The data that a cluster holds during the trials, so that syncs, migrations and restarts have work to do."""
import hashlib
import itertools

KEYS = 25_000
VALUE_BYTES = 4000  # 100 MB in all
BATCH = 1000


def items():
    """Yields the keys and their values, which cannot be compressed."""
    for number in range(KEYS):
        key = b"dataset:%d" % number
        yield key, hashlib.shake_128(key).digest(VALUE_BYTES)


def store(client):
    for batch in itertools.batched(items(), BATCH):
        pipeline = client.pipeline()
        for key, value in batch:
            pipeline.set(key, value)
        pipeline.execute()


def missing(client, expected):
    """Takes pairs of a key and a value, and returns the keys that do not have that value."""
    keys = []
    for batch in itertools.batched(expected, BATCH):
        pipeline = client.pipeline()
        for key, _ in batch:
            pipeline.get(key)
        keys += [key for (key, value), found in zip(batch, pipeline.execute(), strict=True) if found != value]
    return keys
