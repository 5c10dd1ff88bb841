"""slotwire-accept: runs the checks, and prints their results and the report."""
import platform
import re
import signal
import sys
import time
from typing import Callable, List, Optional

from tools import VERSION
from tools.accept.checks import Acceptance
from tools.accept.client import Address
from tools.accept.options import parse_options, resolve
from tools.accept.problems import DROP_COUNTERS, LOSS_TOLERATED, REMEDY_CORRUPT, Problem

# The report has the numbers of INFO slotwire and these fields. Others may contain paths, names or addresses.
REPORTED = re.compile(r"slotwire_version|redis_(git_sha1|git_dirty|mode)|os|uptime_in_seconds|role|maxmemory|"
                      r"used_memory|connected_clients|port_\w+|hugepages|bond_\w+|lcore\d+")


class Results:
    def __init__(self, test: Acceptance) -> None:
        self.test = test
        self.lines: List[str] = []

    def run(self, name: str, check: Callable[[], str]) -> bool:
        try:
            line = f"PASS  {name:<17} {check()}"
        except Problem as problem:
            line = f"{problem.verdict}  {name:<17} {problem.what.rstrip('.')}. Remedy: {problem.remedy}"
        except ValueError:
            line = f"FAIL  {name:<17} a field of INFO is malformed. Remedy: {REMEDY_CORRUPT}"
        finally:
            self.test.network.close_all()
        self.lines.append(line)
        print(line, flush=True)
        return line.startswith("PASS")

    def count(self, verdict: str) -> int:
        return sum(line.startswith(verdict) for line in self.lines)

    def run_integrity(self, address: Address) -> None:
        self.run(f"{address.family} sizes", lambda: self.test.check_sizes(address))
        self.run(f"{address.family} pipeline", lambda: self.test.check_pipeline(address))
        self.run(f"{address.family} slow reader", lambda: self.test.check_slow_reader(address))
        self.run(f"{address.family} lcores", lambda: self.test.check_lcores(address))

    def run_all(self) -> None:
        test = self.test
        self.run("link", test.check_link)
        self.run("keys", test.check_keys)
        self.run_integrity(test.address)
        self.run("IPv6" if test.address.family == "IPv4" else "IPv4", test.check_second_address)
        if test.second:
            self.run_integrity(test.second)
        self.run("wake-up", test.check_wake_up)
        self.run("connection burst", test.check_burst)
        self.run("uptime", test.check_uptime)
        self.run("driver fallbacks", test.check_fallbacks)
        self.run("errors", test.check_errors)
        self.run("drops", lambda: test.check_counters(DROP_COUNTERS, LOSS_TOLERATED))

    def report(self) -> str:
        test = self.test
        lines = [f"slotwire-accept {VERSION}, {time.strftime('%Y-%m-%d %H:%M:%S UTC', time.gmtime())}",
                 f"Client: {platform.system()} {platform.release()} {platform.machine()}, "
                 f"Python {platform.python_version()}, {'TLS' if test.options.context else 'no TLS'}", ""]
        lines += self.lines + ["", "INFO fields, with the increase during the test:"]
        for name, value in (test.after or test.before).items():
            if name in test.counter_names and value.isdigit():
                lines.append(f"{name}:{value}" + (f" (+{test.increase(name)})" if test.increase(name) else ""))
            elif REPORTED.fullmatch(name):
                lines.append(f"{name}:{value}")
        return "\n".join(lines) + "\n"

    def write_report(self, path: Optional[str]) -> None:
        if path != "-":
            name = path or time.strftime("slotwire-accept-%Y%m%d-%H%M%S.txt")
            try:
                with open(name, "w" if path else "x", errors="replace") as file:
                    file.write(self.report())
                print(f"The report is in {name}.")
                return
            except OSError as error:
                print(f"Cannot write the report to {name}: {error.strerror}")
        print("\n" + self.report())


def main() -> int:
    for signal_number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        if signal_number != signal.SIGHUP or signal.getsignal(signal_number) != signal.SIG_IGN:  # nohup
            signal.signal(signal_number, signal.default_int_handler)
    options = parse_options()
    test = Acceptance(options, resolve(options))
    results = Results(test)
    if not results.run("node", test.identify):
        return 2
    try:
        results.run_all()
    finally:
        results.run("cleanup", test.delete_keys)
    results.write_report(options.report)
    print(f"{results.count('PASS')} passed, {results.count('FAIL')} failed, {results.count('SKIP')} skipped")
    return 1 if results.count("FAIL") else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (KeyboardInterrupt, BrokenPipeError):
        sys.exit(3)
