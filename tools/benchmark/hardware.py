"""What the agent reads about its machine. Nothing here changes the machine."""
import json
import os
import platform
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

from tools.benchmark.options import number_list


def read_text(path: str) -> str:
    """Returns the empty string if the file cannot be read."""
    try:
        return Path(path).read_text(errors="replace").strip()
    except OSError:
        return ""


def read_field(path: str, name: str) -> str:
    match = re.search(rf"^{name}\s*:\s*(.*)", read_text(path), re.M)
    return match[1] if match else ""


def physical_cores(nic: str) -> list[int]:
    """Returns one CPU of each usable core: first those local to the NIC, among them the isolated ones, and CPU 0 last."""
    base = "/sys/devices/system/cpu"
    device = re.search(r"pci:((?:\w{4}:)?)([\w:.]+)", nic.lower())
    local = read_text(f"/sys/bus/pci/devices/{device[1] or '0000:'}{device[2]}/local_cpulist") if device else ""
    near = number_list(local) if local else []
    isolated = number_list(text) if (text := read_text(f"{base}/isolated")) else []
    given = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {*given, *isolated})  # the kernel omits those outside the cpuset
    usable = os.sched_getaffinity(0)
    os.sched_setaffinity(0, given)
    cores: dict[str, int] = {}
    for cpu in sorted(usable):
        cores.setdefault(read_text(f"{base}/cpu{cpu}/topology/thread_siblings_list") or str(cpu), cpu)
    return sorted(cores.values(), key=lambda cpu: (cpu not in near, cpu not in isolated, cpu == 0))


def hardware() -> dict[str, str]:
    return {"Host": platform.node(), "Model": read_text("/sys/class/dmi/id/product_name"),
            "CPU": f"{read_field('/proc/cpuinfo', 'model name') or platform.machine()}, {os.cpu_count()} CPUs",
            "Governor": read_text("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
            "Memory": f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.0f} GB",
            "Kernel": platform.release(), "Load average at the start": f"{os.getloadavg()[0]:.1f}"}


def iproute(program: str, *words: str) -> Any:
    """Returns the rows that ip or tc prints, or none if it fails."""
    try:
        path = shutil.which(program) or "/sbin/" + program
        return json.loads(subprocess.run([path, "-j", *words], capture_output=True, timeout=10).stdout)
    except (OSError, ValueError, subprocess.TimeoutExpired):
        return []


def kernel_link(ip: str) -> dict[str, float]:
    """Returns the MTU and speed of the interface that has the address, or else routes to it. 0 means unknown."""
    routed = [route.get("dev") for route in iproute("ip", "route", "get", ip)]
    links = iproute("ip", "address")
    owners = [link for link in links if any(a.get("local") == ip for a in link.get("addr_info", []))]
    for link in owners or [link for link in links if link["ifname"] in routed]:
        name = link["ifname"]
        speeds = [q["options"]["rate"] * 8 / 1e6 for q in iproute("tc", "qdisc", "show", "dev", name)
                  if q["kind"] == "tbf" and q.get("root")]
        speed = read_text(f"/sys/class/net/{name}/speed")
        if speed.isdigit() and os.path.exists(f"/sys/class/net/{name}/device"):  # veth and TAP make one up
            speeds.append(int(speed))
        return {"mtu": link["mtu"], "mbits": min(speeds, default=0)}
    return {"mtu": 0, "mbits": 0}


def thread_counters(pid: int) -> dict[str, dict[str, Any]]:
    """Returns the name, CPU seconds, run queue seconds and written bytes of each thread, in the order of their creation."""
    threads = {}
    for tid in os.listdir(f"/proc/{pid}/task"):
        name, _, rest = read_text(f"/proc/{pid}/task/{tid}/stat").partition("(")[2].rpartition(")")
        if rest:
            waited_ns = (read_text(f"/proc/{pid}/task/{tid}/schedstat") or "0 0").split()[1]
            threads[tid] = {"name": name, "seconds": sum(map(int, rest.split()[11:13])) / os.sysconf("SC_CLK_TCK"),
                            "waited": int(waited_ns) / 1e9,
                            "written": int(read_field(f"/proc/{pid}/task/{tid}/io", "wchar") or 0)}
    return threads
