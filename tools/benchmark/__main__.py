"""slotwire-benchmark: checks the machines, carries out the plan, and writes the report."""
import argparse
import contextlib
import os
import re
import shlex
import signal
import sys
import time
from pathlib import Path
from typing import Any

from tools import VERSION
from tools.benchmark.agent import STOP_SIGNALS, ignore_signals, interrupt_once, serve_agent
from tools.benchmark.machine import Lost, Machine
from tools.benchmark.options import WORKLOADS, Failure, parse_options
from tools.benchmark.page import render_page
from tools.benchmark.plan import (Setup, estimate_seconds, fit_time_limit, lcore_counts, plan_setups, share_cores,
                                  trials_per_point)
from tools.benchmark.search import Trial, explain, name_limit, search
from tools.benchmark.servers import Servers, machine_port, port_directives
from tools.benchmark.text import median_and_spread, results_text, short_rate

GENERATOR_LCORES = 16  # by default; some NICs have no more queues


def say(text: str, end: str = "\n") -> None:
    with contextlib.suppress(OSError):  # a closed terminal must not prevent the cleanup or the report
        print(("\r\033[K" if sys.stdout.isatty() else "") + text, end=end, flush=True)


def duration(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 100 else f"{seconds / 60:.0f} min"


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.started = options, time.monotonic()
        self.machines: dict[str, Machine] = {}
        self.trials_done = self.trials_left = 0
        self.startable = True  # slotwire doctor has found nothing that prevents a start
        self.data: dict[str, Any] = {
            "version": VERSION, "date": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
            "command": shlex.join(["slotwire-benchmark", *sys.argv[1:]]),
            "settings": {name: value for name, value in vars(options).items() if name != "time_limit"},
            "machines": {}, "logs": {}, "notes": [], "planned": 0, "points": []}

    def note(self, text: str) -> None:
        if text not in self.data["notes"]:
            self.data["notes"].append(text)
            say(text)

    def connect(self) -> None:
        hosts = {"server": self.options.server, "client": ""}
        if self.options.replica:
            hosts["replica"] = "" if self.options.replica == "local" else self.options.replica
        for role, host in hosts.items():
            self.machines[role] = Machine(role, host, self.options)
            self.machines[role].begin()

    def assign_cpus(self) -> None:
        for machine in self.machines.values():
            others = [m for m in self.machines.values() if m is not machine and m.facts["boot"] == machine.facts["boot"]]
            taken = [cpu for other in others for cpu in other.cpus + other.spare]
            cores, waiting = machine.facts["cores"], sum(not other.cpus for other in others)
            if machine.cpus:
                machine.spare = [cpu for cpu in cores if cpu not in taken + machine.cpus][waiting:][-1:]
            else:
                cpus, machine.spare = share_cores(cores, taken, waiting + 1)
                machine.cpus = cpus[:GENERATOR_LCORES] if machine.role == "client" else cpus
            if others and machine.role != "server":
                shared = "CPUs" if set(taken) & set(machine.cpus) else "a machine"
                self.note(f"The {machine.role} shares {shared} with the {' and the '.join(m.role for m in others)}, so "
                          "these figures do not show what a dedicated server and NIC can do.")

    def examine(self, machine: Machine, lcores: int) -> None:
        """Runs slotwire doctor. Its findings do not stop the run, because fewer lcores may still work."""
        client = machine.role == "client"
        lcores = len(machine.cpus) if client else lcores
        lines = [*([] if client else self.options.directive), *port_directives(machine_port(machine, lcores), self.options.mtu),
                 "requirepass unused"]
        status, text = machine.call("run", ["slotwire", "doctor", "-"], "\n".join(lines) + "\n")
        title = f"slotwire doctor for the {machine.role} ({machine.name})"
        say(f"{title}:\n  " + text.replace("\n", "\n  "))
        if status not in (0, 1):
            raise Failure(f"slotwire doctor rejects the settings of the {machine.role}")
        if status:
            self.note(f"{title} found problems, which may lower the results or prevent a start.")
        if re.search(r"^(STOP|user) |^The node would not start", text, re.M):
            self.startable = False
        self.data["logs"][title] = text
        self.data["machines"][machine.role] = {
            **machine.facts["hardware"], "Port": f"{machine.nic} {machine.ip}",
            "CPUs for lcores": ",".join(map(str, machine.cpus[:lcores])),
            "Program": machine.call("run", ["slotwire-loadgen" if client else "slotwire", "--version"])[1]}

    def find_peers(self) -> dict[str, str]:
        server = self.machines["server"]
        peers: dict[str, str] = {}
        if "none" in self.options.peer:
            return {}
        for program in self.options.peer or [p for p in ("valkey-server", "redis-server") if server.call("find", p)][:1]:
            match = re.match(r"(\w+) .*?v=(\S+)", server.call("run", [program, "--version"])[1])
            if not match:
                raise Failure(f"{program} is not a Valkey or Redis server; see --peer")
            name = f"{'Redis' if match[1] == 'Redis' else 'Valkey'} {match[2]}"
            peers[name if peers.get(name, program) == program else f"{name} ({program})"] = program
        if not peers:
            self.note("There is no comparison, because the server has neither valkey-server nor redis-server.")
        elif server.nic != "kernel" and not self.options.peer_ip:
            self.note(f"There is no comparison with {' or '.join(peers)}, which cannot use a DPDK port. Give --peer-ip.")
            return {}
        return peers

    def plan(self) -> list[Setup]:
        options, server = self.options, self.machines["server"]
        self.assign_cpus()
        counts = lcore_counts(options, len(server.cpus))
        for machine in self.machines.values():
            self.examine(machine, counts[-1])
        setups = fit_time_limit(options, plan_setups(options, counts, self.find_peers(), len(self.machines["client"].cpus)))
        workloads = setups[0].workloads
        if workloads != options.workloads:
            self.note(f"To end within five minutes, the run omits {', '.join(options.workloads[len(workloads):])}. Any "
                      "option lifts that limit.")
        self.data["planned"] = sum(len(setup.workloads) for setup in setups)
        say(f"\nPlan: the highest rate with a p99 of at most {options.p99:g} ms, for {', '.join(workloads)}")
        for role, facts in self.data["machines"].items():
            say(f"  {role}: {self.machines[role].name}, nic {facts['Port'].strip()}, CPUs {facts['CPUs for lcores']}")
        for series in dict.fromkeys(setup.series for setup in setups):
            own = [setup for setup in setups if setup.series == series]
            path = Servers(own[0], self.machines, options).labels()["path"]
            say(f"  {series} ({path}): lcores " + ", ".join(str(setup.lcores) for setup in own))
        say(f"  points: {self.data['planned']}, in about {duration(estimate_seconds(options, setups))}. "
            f"{options.report} is updated after each.\n")
        return setups

    def progress(self) -> str:
        left = (time.monotonic() - self.started) / self.trials_done * self.trials_left
        return f"[{len(self.data['points'])}/{self.data['planned']}, {duration(left)} left]"

    def measure_point(self, servers: Servers, name: str) -> None:
        options, setup, p99_us = self.options, servers.setup, self.options.p99 * 1000
        label = f"{setup.series}, lcores {setup.lcores}, {name}"
        trials: list[Trial] = []

        def run(rate: int) -> Trial:
            if time.monotonic() - self.started > options.time_limit:
                raise TimeoutError("a run without arguments ends within five minutes; any option lifts that limit")
            trials.append(servers.trial(WORKLOADS[name], rate, len(trials) + 1))
            self.trials_done += 1
            self.trials_left -= 1
            if sys.stdout.isatty():
                say(f"{self.progress()} {name}: {short_rate(trials[-1].rate)}/s, p99 {trials[-1].p99_us:.0f} us", "")
            return trials[-1]
        servers.fill(WORKLOADS[name])
        peaks = sorted((run(0) for _ in range(options.repeats)), key=lambda trial: trial.rate)
        peak = peaks[(len(peaks) - 1) // 2]
        run(max(1, round(peak.rate / 5)))  # the search may not visit the flat part of the latency curve
        outcomes = sorted((search(run, peak.rate, p99_us, options.steps) for _ in range(options.repeats)),
                          key=lambda outcome: outcome.rate)
        median = outcomes[(len(outcomes) - 1) // 2]
        verdict = explain(median, peak, p99_us)
        for role in sorted(servers.small_pages):
            self.note(f"{setup.series}, lcores {setup.lcores}: the {role} had its packet buffers in small pages, which "
                      "may lower the results. slotwire doctor prints how many hugepages to reserve.")
        rates = [outcome.rate for outcome in outcomes]
        self.data["points"].append({
            "series": setup.series, "peer": bool(setup.peer), **servers.labels(), "lcores": setup.lcores,
            "workload": name, "rate": median.rate, "rates": rates, **verdict._asdict(),
            "wire_rate": max(trials, key=lambda trial: trial.rate).wire_rate,
            "peak_rate": peak.rate, "peak_rates": [trial.rate for trial in peaks],
            "peak_limit": name_limit(peak, p99_us).limit,
            "trials": [trial._asdict() for trial in trials]})
        self.write_report()
        result = f"{median_and_spread(median.rate, rates)} requests/s" if median.rate else "no rate met the latency limit"
        say(f"{self.progress()} {label}: {result}; limit: {verdict.limit} ({verdict.evidence})")

    def measure(self, setups: list[Setup]) -> None:
        for index, setup in enumerate(setups):
            self.trials_left = sum(len(later.workloads) for later in setups[index:]) * trials_per_point(self.options)
            servers = Servers(setup, self.machines, self.options)
            try:
                servers.start()
                if not setup.peer:
                    self.data["logs"][f"Startup of {setup.series}, lcores {setup.lcores}"] = servers.server.call(
                        "file", "server", "log")
                for name in setup.workloads:
                    self.measure_point(servers, name)
            except Failure as failure:
                if not self.data["points"] and not setup.vhost:  # kernel sockets may work where DPDK does not
                    raise
                self.note(f"{setup.series}, lcores {setup.lcores}, failed: {failure}")
            for machine in reversed(self.machines.values()):
                machine.call("stop")

    def write_report(self) -> None:
        Path(self.options.report).write_text(render_page(self.data), "utf-8", "replace")


def main() -> int:
    if len(sys.argv) == 3 and sys.argv[1] == "--agent" and sys.argv[2].isdigit():
        serve_agent(int(sys.argv[2]))
        return 0
    run = Run(parse_options(sys.argv[1:]))
    for number in STOP_SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
            signal.signal(number, interrupt_once)
    report, status = Path(run.options.report), 1
    try:
        if report.is_dir() or not os.access(report if report.exists() else report.parent, os.W_OK):
            raise Failure(f"cannot write the report to {report}; see --report")
        run.connect()
        setups = run.plan()
        if run.options.dry_run:
            return int(not run.startable)
        run.measure(setups)
        status = int(len(run.data["points"]) < run.data["planned"])
    except KeyboardInterrupt:
        status = 3
        run.note("A signal stopped the run.")
    except (Failure, Lost, OSError) as error:
        run.note(f"The run failed: {error}")
    finally:
        ignore_signals()
        for machine in reversed(run.machines.values()):
            machine.close()
    if run.data["points"]:
        say("\n" + results_text(run.data["points"], run.options.p99) + "\n")
        try:
            run.write_report()
        except OSError as error:
            say(f"Cannot write the report to {report}: {error.strerror}")
            return 1
        say(f"The report is in {report}.")
    return status


if __name__ == "__main__":
    sys.exit(main())
