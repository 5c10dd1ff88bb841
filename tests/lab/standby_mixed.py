"""A cluster with a Redis member can neither be nor have a standby, and an active site still serves with such members."""
import tempfile

from cluster import Ours, all_ok, end_stock, end_with, form, ok, stock_nodes
from sites import await_reply
from standby import Cluster


def main():
    mixed, pure = Ours(1), Ours(2)
    with tempfile.TemporaryDirectory() as directory:
        redis = stock_nodes([7001, 7002], directory)
        try:
            form([mixed, *redis])
            Cluster([pure]).form(1)
            for standby, source in (mixed, pure), (pure, mixed):
                await_reply(standby, b"Redis, Valkey or an earlier slotwire", "CLUSTER", "SITE", "FOLLOW", source.host, 6379)
                ok(standby, "SET", "b", 1)
            mixed.stop()  # it has a record now, which no majority can confirm
            mixed.start()
            all_ok([mixed])
            await_reply(mixed, b"OK", "SET", "b", 2)
        finally:
            end_stock(redis)


end_with(main)
