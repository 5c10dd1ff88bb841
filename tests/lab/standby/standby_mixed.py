"""A cluster with a Redis member can neither be nor have a standby, and the attempt changes nothing."""
import os
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cluster import Ours, end_stock, end_with, expect, form, ok, stock_nodes  # noqa: E402
from sites import await_reply  # noqa: E402
from standby import Cluster  # noqa: E402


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
            expect("its INFO site", mixed.call("INFO", "site"), b"")
        finally:
            end_stock(redis)


end_with(main)
