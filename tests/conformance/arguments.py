"""Command-line options of the tests that send random commands to slotwire and to a redis-server on loopback."""
import argparse

from tests.lib.seed import default_seed


def parser():
    """Returns a parser for OURS_HOST THEIRS_PORT [--ours-port PORT] [--seed S], to which a test adds its own
    options."""
    p = argparse.ArgumentParser()
    p.add_argument("ours")
    p.add_argument("theirs_port", type=int)
    p.add_argument("--ours-port", type=int, default=6379)
    p.add_argument("--seed", type=int, default=default_seed())
    return p
