"""Builds spin's verifier for a Promela model, and runs exhaustive searches with it.

Compiling takes longer than most searches, so sizes and mutants are not compiled in. A model includes the generated file
parameters.pml, which declares its bounds as variables that read_parameters() takes from the environment, and defines:

  MUTANT(name)              true if the search runs this mutant
  REQUIRE(name, condition)  a safety property
  REACHED(name, condition)  a state that some search must reach, so that the properties do not hold vacuously
"""
import dataclasses
import os
import pathlib
import re
import resource
import shutil
import subprocess

MEMORY_MB = 3000
DEPTH = 100000


class Inconclusive(Exception):
    """The search neither found a violation nor covered the whole state space."""


@dataclasses.dataclass
class Result:
    violated: str  # the name of a property, or empty
    reached: set
    states: int
    seconds: float  # of CPU time


class Verifier:
    def __init__(self, model: pathlib.Path, bounds: list, directory: pathlib.Path):
        text = model.read_text()
        self.mutants, self.properties, self.goals = (
            sorted(set(re.findall(macro + r"\((\w+)", text))) for macro in ("MUTANT", "REQUIRE", "REACHED"))
        self.directory = directory
        directory.mkdir(parents=True, exist_ok=True)
        shutil.copy(model, directory)
        (directory / "parameters.pml").write_text(self._parameters(bounds))
        # -o2 keeps write-only variables; without -DBITSTATE or -DHC, pan stores every state in full.
        for command in (["spin", "-o2", "-a", model.name],
                        ["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DNOCOMP", f"-DMEMLIM={MEMORY_MB}",
                         "-o", "pan", "pan.c"]):
            subprocess.run(command, cwd=directory, check=True)

    def _parameters(self, bounds: list) -> str:
        inputs = bounds + ["mutant_" + name for name in self.mutants] + ["require_" + name for name in self.properties]
        lines = [f"hidden byte {name};" for name in inputs + ["reached_" + name for name in self.goals]]
        lines += ["#define MUTANT(name) mutant_##name",
                  "#define REQUIRE(name, condition) assert(!require_##name || (condition))",
                  "#define REACHED(name, condition) reached_##name = reached_##name || (condition)",
                  "inline read_parameters() { c_code {"]
        lines += [f'{name} = getenv("{name}") ? atoi(getenv("{name}")) : 0;' for name in inputs]
        lines += ["atexit(print_reached); } }", "c_decl { void print_reached(void); }",
                  "c_code { void print_reached(void) {"]
        lines += [f'if (reached_{name}) puts("reached: {name}");' for name in self.goals]
        return "\n".join(lines + ["} }", ""])

    def search(self, bounds: dict, mutant: str = "", only: str = "", hash_bits: int = 22) -> Result:
        """Searches until a property is violated or all states are visited. `only` selects one property."""
        environment = {name: str(value) for name, value in bounds.items()}
        environment.update({"require_" + name: "1" for name in ([only] if only else self.properties)})
        if mutant:
            environment["mutant_" + mutant] = "1"
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        run = subprocess.run([os.fspath(self.directory / "pan"), "-n", f"-m{DEPTH}", f"-w{hash_bits}"],
                             env=environment, cwd=self.directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                             text=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        violation = re.search(r"assertion violated\W+require_(\w+)", run.stdout)
        states = re.search(r"(\S+) states, stored", run.stdout)
        complete = (run.returncode == 0 and "Full statespace search" in run.stdout and "errors: 0" in run.stdout and
                    not re.search("Search not completed|depth too small|MEMLIM|out of memory", run.stdout))
        if not states or not (violation or complete):
            raise Inconclusive(run.stdout)
        return Result(violation[1] if violation else "", set(re.findall(r"reached: (\w+)", run.stdout)),
                      int(float(states[1])), after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)
