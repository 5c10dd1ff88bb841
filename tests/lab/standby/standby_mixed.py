"""A cluster with a Redis member can neither be nor have a standby, and the attempt changes nothing."""
import tempfile

from tests.lib.cluster import Ours, end_stock, end_with, expect, form, ok, stock_nodes
from tests.lib.sites import await_reply
from tests.lib.standby import Cluster


def main():
    mixed, pure = Ours(1), Ours(2)
    with tempfile.TemporaryDirectory() as directory:
        redis = stock_nodes([7001, 7002], directory)
        try:
            form([mixed, *redis])
            Cluster([pure]).form(1)
            for standby, source in (mixed, pure), (pure, mixed):
                await_reply(standby, b"Redis, Valkey or a slotwire older", "CLUSTER", "SITE", "FOLLOW", source.host, 6379)
                ok(standby, "SET", "b", 1)
            expect("its INFO site", mixed.call("INFO", "site"), b"")
        finally:
            end_stock(redis)


end_with(main)
