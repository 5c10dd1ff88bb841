"""Translates a case's arguments for memtier_benchmark into those of slotwire-loadgen. An option without a translation
makes the case unsupported; none is dropped unless it is listed here as irrelevant."""
import re
from dataclasses import dataclass
from typing import Any

from bench.suite.cases import Unsupported, arguments, command_name, environment

DEFAULTS = {"--clients": "50", "--threads": "4", "--pipeline": "1", "--requests": "", "--test-time": "", "--ratio": "1:10",
            "--key-pattern": "R:R", "--key-prefix": "memtier-", "--key-minimum": "0", "--key-maximum": "10000000",
            "--data-size": "32", "--data-size-range": "", "--data-size-pattern": "R"}
DEFAULT_REQUESTS = 10000
LONG_NAMES = {"-c": "--clients", "-t": "--threads", "-n": "--requests", "-d": "--data-size", "-R": "--random-data", "-x": "--run-count"}
# These format memtier's output, or seed its connections. The generator always gives each connection its own random numbers.
IRRELEVANT_FLAGS = "--hide-histogram", "--distinct-client-seed", "--randomize"
IRRELEVANT_OPTIONS = "--print-percentiles", "--run-count"
LACKING = {"--reconnect-interval": "the generator does not reconnect",
           "--scan-incremental-iteration": "the generator does not follow SCAN cursors"}
KEY_ORDERS = {"R": "random", "S": "sequential", "P": "sequential", "G": "gaussian", "Z": "zipf"}
IDEMPOTENT = {"set", "hset", "hmset", "sadd"}
STEPS_MAX, PIPELINE_MAX, KEY_MAX = 64, 1024, 4_000_000_000  # the generator's limits


@dataclass
class Step:
    text: str
    repeat: int = 1
    pattern: str = "R"  # a key of KEY_ORDERS


@dataclass
class Load:
    templates: list[str]  # the generator's arguments that define the requests
    connections: int
    pipeline: int
    requests: int  # of each connection; 0: the run is timed
    cycle_length: int  # in requests
    request_bytes: int  # an estimate of the mean
    commands: set[str]  # in lower case
    is_idempotent: bool  # only the first cycle changes the data


@dataclass
class Case:
    directives: list[str]  # as command-line arguments
    preload: Load | None
    setup: list[list[str]]  # commands that follow the preload
    client: Load
    seconds: float


def read_options(given: list[str]) -> tuple[dict[str, str], list[Step]]:
    """Returns the last value of each option, and the commands with the options that follow them."""
    options, steps, words = dict(DEFAULTS), [], iter(given)
    for word in words:
        if not word.startswith("-"):
            continue  # as memtier does; some cases have misplaced quotes, which end a command early
        name, equals, value = word.partition("=")
        name = LONG_NAMES.get(name, name)
        if name in (*IRRELEVANT_FLAGS, "--random-data"):
            options[name] = "yes"
            continue
        if name not in (*DEFAULTS, *IRRELEVANT_OPTIONS, "--command", "--command-ratio", "--command-key-pattern"):
            raise Unsupported(LACKING.get(name, f"the generator has no equivalent of {name}"))
        if not equals:
            value = next(words)
        if name == "--command":
            steps.append(Step(value))
        elif name == "--command-ratio":
            steps[-1].repeat = int(value)
        elif name == "--command-key-pattern":
            steps[-1].pattern = value
        else:
            options[name] = value
    return options, steps


def default_steps(options: dict[str, str]) -> list[Step]:
    sets, gets = map(int, options["--ratio"].split(":"))
    set_pattern, get_pattern = options["--key-pattern"].split(":")
    return [Step("SET __key__ __data__", sets, set_pattern), Step("GET __key__", gets, get_pattern)]


def request_count(options: dict[str, str], connections: int) -> int:
    if options["--test-time"]:
        return 0
    if options["--requests"] != "allkeys":
        return int(options["--requests"] or DEFAULT_REQUESTS)
    count = int(options["--key-maximum"]) - int(options["--key-minimum"])
    if options["--key-pattern"] == "P:P":
        return count // connections + 1
    return count or DEFAULT_REQUESTS


def check_limits(options: dict[str, str], steps: list[Step], sliced: bool) -> None:
    if len(steps) > STEPS_MAX or int(options["--pipeline"]) > PIPELINE_MAX or int(options["--key-maximum"]) > KEY_MAX:
        raise Unsupported(f"the generator is limited to {STEPS_MAX} commands, depth {PIPELINE_MAX} and {KEY_MAX} keys")
    if options["--data-size-pattern"] != "R":
        raise Unsupported("the generator's value sizes do not depend on the key")
    if re.search(r"""[\s"'\\]""", options["--key-prefix"]):
        raise Unsupported("its key prefix would need quotes")
    for step in steps:
        if sliced and step.pattern in "GZ":
            raise Unsupported("the generator does not divide a Gaussian or Zipf distribution among connections")
        if re.match(r"\W*hello\W+3\b", step.text, re.IGNORECASE):
            raise Unsupported("the generator reads only RESP2")


def translate(given: list[str]) -> Load:
    options, steps = read_options(given)
    steps = steps or default_steps(options)
    sliced = steps[0].pattern == "P"  # in memtier, the first command decides for all
    steps = [step for step in steps if step.repeat > 0]
    check_limits(options, steps, sliced)
    sizes = options["--data-size-range"] or options["--data-size"]
    templates = ["--key-range", f"{options['--key-minimum']}-{options['--key-maximum']}", "--value-bytes", sizes]
    if sliced:
        templates.append("--key-slices")
    if "--random-data" in options:
        templates.append("--random-values")
    largest_value, cycle_bytes = int(sizes.rpartition("-")[2]), 0
    for step in steps:
        templates += ["--template", step.text.replace("__key__", options["--key-prefix"] + "__key__"),
                      "--repeat", str(step.repeat), "--key-order", KEY_ORDERS[step.pattern]]
        cycle_bytes += step.repeat * (len(step.text) + step.text.count("__data__") * largest_value)
    connections = int(options["--clients"]) * int(options["--threads"])
    cycle_length = sum(step.repeat for step in steps)
    commands = {command_name(step.text) for step in steps}
    is_constant = options["--key-minimum"] == options["--key-maximum"] and "-" not in sizes and "--random-data" not in options
    return Load(templates, connections, int(options["--pipeline"]), request_count(options, connections), cycle_length,
                cycle_bytes // cycle_length, commands, is_constant and commands <= IDEMPOTENT)


def parse(spec: dict[str, Any], seconds: float) -> Case:
    directives, setup = environment(spec)
    section = (spec.get("dbconfig") or {}).get("preload_tool")
    preload = translate(arguments(section)) if section else None
    if preload and not preload.requests:
        raise Unsupported("its preload is timed, so the servers would get different data")
    if preload and preload.is_idempotent:
        preload.requests = min(preload.requests, preload.cycle_length)
    return Case(directives, preload, setup, translate(arguments(spec["clientconfig"])), seconds)
