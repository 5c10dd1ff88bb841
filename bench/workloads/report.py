"""Prints the results of bench/workloads.sh, which it reads from standard input, as a table and as figures."""
import sys
from typing import NamedTuple, Optional


class Result(NamedTuple):
    ns: float
    polling_ns: float
    rate: float
    hits: str


Results = dict[tuple[str, str, str], Result]  # by configuration, row and server


def read() -> Results:
    return {(config, row, server): Result(float(ns), float(polling), float(rate), hits)
            for config, row, server, ns, polling, rate, hits in map(str.split, sys.stdin)}


def other(results: Results, config: str, row: str, server: str) -> Optional[Result]:
    """The S3-FIFO rows are compared with the other servers' LRU rows."""
    return results.get((config, row.removesuffix("-s3fifo"), server))


def print_table(results: Results) -> None:
    print(f"\n{'workload':19}{'config':11}{'server':9}{'ns/request':>11}{'(polling)':>10}{'requests/s':>11}{'hits':>7}"
          f"{'ratio':>7}{'of plain':>9}")
    for (config, row, server), ours in results.items():
        if server != "slotwire":
            continue
        for name in ("slotwire", "against", "valkey"):
            r = ours if name == "slotwire" else other(results, config, row, name)
            if r is None:
                continue
            plain = results.get(("plain", row, name)) if config != "plain" else None
            ratio = f"{r.ns / ours.ns:.2f}" if r is not ours else ""
            share = f"{plain.ns / r.ns:.2f}" if plain else ""
            print(f"{row:19}{config:11}{name:9}{r.ns:11.0f}{r.polling_ns:10.0f}{r.rate:11.0f}{r.hits:>7}{ratio:>7}"
                  f"{share:>9}".rstrip())


def print_figures(results: Results) -> None:
    print()
    for (config, row, server), r in results.items():
        print(f"workloads {server}_{row}_{config} {r.ns:.0f} ns")
        valkey = other(results, config, row, "valkey")
        if server == "slotwire" and valkey:
            print(f"workloads ratio_{row}_{config} {valkey.ns / r.ns:.2f} x")


def main() -> None:
    results = read()
    print_table(results)
    print_figures(results)


main()
