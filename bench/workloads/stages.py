"""Attributes the samples of run.sh to the stages of a request.

usage, in the repository's root: python3 -m bench.workloads.stages DIRECTORY [ROW CONFIGURATION]
Prints cycles per request by stage for each row and configuration, or the most expensive functions of one row.

DIRECTORY is the PROFILE of that run, and the binary must not have changed since. A cycle is a tick at the frequency in
/proc/cpuinfo, because virtual machines often have no cycle counter."""
import collections
import os
import re
import subprocess
import sys
from typing import NamedTuple

from bench.workloads import report

GOAL = 4  # times Valkey's rate
FUNCTIONS_SHOWN = 45
FIXED_ADDRESS_MAX = 1 << 32  # only an executable that is not position-independent is mapped below
SYSCALL_INSTRUCTION = b"\x0f\x05"
# Matched against "FILE:FUNCTION", in this order, starting with the innermost inlined function of a sample. A small helper
# matches nothing, and so belongs to the stage of the function that it was inlined into.
RULES = [
    ("System calls", r":syscall return$"),
    ("libc", r"/libc\.so"),
    ("Allocation", r"libjemalloc|keyspace/\w+/(ks_memory|retire|reclaim|recycle|stock|crowded)\.|qsbr|liburcu"),
    ("Eviction", r"keyspace/\w+/(evict|s3fifo|sample|slot_pick|ghost|expir|deadlines|slot_due|record_queue|reservation|due)"),
    ("Log", r"dataplane/(replication|persistence)/.*\.c:|byte_chain|effects/propagate\.c"),
    ("Lookup", r"keyspace/(key|access/prefetch|access/read)\.c|keyhash|xxhash|command_prefetch\.c"),
    ("Parsing", r"resp/(parse|short_command)|batch_parse"),
    ("Reply", r"resp/reply|outbuf\.c"),
    ("Command", r"dataplane/(commands|types|keyspace)/.*\.c:|/(aggregate|handler)\.c|exec/effects/.*\.c:"),
    ("Dispatch", r"dataplane/exec/.*\.c:|dispatch/pipeline\.h|admit/pass\.h|statistics/account\.h|lcore/batch\.c|common/(users|bus)/"),
    ("Network", r"dataplane/(tcp|net)/.*\.c:|drivers/|dpdk/|:rte_|:common_ring"),
    ("Loop", r"dataplane/(lcore|session|bus)/.*\.c:|controlplane/|common/mail/"),
]
STAGES = ["System calls", "Network", "Loop", "Parsing", "Lookup", "Dispatch", "Command", "Reply", "libc", "Allocation",
          "Eviction", "Log", "Other"]


class Location(NamedTuple):
    file: str
    address: int  # as in the file's symbol table


def read_samples(path: str) -> dict[Location, float]:
    """Returns the nanoseconds per request at each location. Idle polling has negative weights."""
    maps: list[tuple[int, int, int, str]] = []
    found: dict[Location, float] = collections.defaultdict(float)
    requests = 0.0
    with open(path, encoding="utf-8") as file:
        for first, *rest in map(str.split, file):
            if first == "requests":
                requests += float(rest[0])
                maps = []
            elif first != "map":
                address = int(first, 16)
                base, name = next(((base, name) for start, end, base, name in maps if start <= address < end), (0, "?"))
                found[Location(name, address - base)] += float(rest[0])
            elif "x" in rest[1] and len(rest) > 5:
                start, end = (int(bound, 16) for bound in rest[0].split("-"))
                maps.append((start, end, start - int(rest[2], 16) if start > FIXED_ADDRESS_MAX else 0, " ".join(rest[5:])))
    return {location: ns / requests for location, ns in found.items()}


def library_frame(location: Location) -> str:
    """A sample that falls due in the kernel's return path is delivered after the system call instruction."""
    with open(location.file, "rb") as file:
        file.seek(location.address - len(SYSCALL_INSTRUCTION))
        returns = file.read(len(SYSCALL_INSTRUCTION)) == SYSCALL_INSTRUCTION
    return f"{location.file}:{'syscall return' if returns else os.path.basename(location.file)}"


def resolve(locations: set[Location]) -> dict[Location, list[str]]:
    """Returns the inlined functions at each location as "FILE:FUNCTION", the innermost first."""
    frames = {at: [library_frame(at) if ".so" in at.file else f":{at.file}"] for at in locations}
    for binary in {at.file for at in locations if ".so" not in at.file and os.path.exists(at.file)}:
        addresses = "\n".join(hex(at.address) for at in locations if at.file == binary)
        out = subprocess.run(["addr2line", "-afie", binary], input=addresses, capture_output=True, text=True, check=True)
        for block in re.split(r"^0x", out.stdout, flags=re.MULTILINE)[1:]:
            address, *lines = block.splitlines()
            frames[Location(binary, int(address, 16))] = [
                f"{source.split(':')[0]}:{function}" for function, source in zip(lines[::2], lines[1::2])]
    return frames


def classify(frames: list[str]) -> tuple[str, str]:
    """Returns the stage, and the function that has decided it."""
    for frame in frames:
        for stage, pattern in RULES:
            if re.search(pattern, frame):
                return stage, frame.split(":")[-1]
    return "Other", frames[-1].split(":")[-1]


def cycles_per_ns() -> float:
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        return next(float(line.split(":")[1]) for line in file if line.startswith("cpu MHz")) / 1000


def print_stages(directory: str) -> None:
    with open(f"{directory}/results", encoding="utf-8") as file:
        results = report.read(file)
    samples = {(config, row): read_samples(f"{directory}/{row}.{config}.samples")
               for config, row, server in results if server == "slotwire"}
    stage_at = {at: classify(frames)[0] for at, frames in resolve(set().union(*samples.values())).items()}
    scale = cycles_per_ns()
    for config in dict.fromkeys(config for config, _ in samples):
        print(f"\nCycles per request at {scale:.2f} GHz, {config}. The budget is 1/{GOAL} of Valkey's cycles.\n")
        print("| Workload |", " | ".join([*STAGES, "Total", "Budget"]), "|\n" + "|---" * (len(STAGES) + 3) + "|")
        for row in (row for of, row in samples if of == config):
            cycles = dict.fromkeys(STAGES, 0.0)
            for at, ns in samples[config, row].items():
                cycles[stage_at[at]] += ns * scale
            valkey = results.get((config, row, "valkey"))
            cells = [f"{round(value):,}" for value in [*cycles.values(), sum(cycles.values())]]
            print(f"| {row} |", " | ".join(cells), "|", f"{valkey.ns * scale / GOAL:,.0f}" if valkey else "-", "|")


def print_functions(path: str) -> None:
    samples = read_samples(path)
    functions: dict[tuple[str, str], float] = collections.defaultdict(float)
    for at, frames in resolve(set(samples)).items():
        functions[classify(frames)] += samples[at]
    scale = cycles_per_ns()
    for (stage, function), ns in sorted(functions.items(), key=lambda item: -item[1])[:FUNCTIONS_SHOWN]:
        print(f"{ns * scale:7.1f}  {stage:13}{function}")


def main() -> None:
    if len(sys.argv) == 2:
        print_stages(sys.argv[1])
    elif len(sys.argv) == 4:
        print_functions(f"{sys.argv[1]}/{sys.argv[2]}.{sys.argv[3]}.samples")
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main()
