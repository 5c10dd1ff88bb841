"""Runs a simulated fault test with one seed after another."""
import itertools
import math
import subprocess
import time


def run_seeds(options, start_lab):
    """Calls start_lab(options, **arguments of subprocess.run) until options.seeds or options.minutes is reached, and prints
    a line for each seed. Returns whether one has failed."""
    end, failed, count = time.monotonic() + 60 * (options.minutes or math.inf), [], 0
    for options.seed in itertools.islice(itertools.count(options.seed), options.seeds):
        if time.monotonic() > end:
            break
        done = start_lab(options, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        lines = done.stdout.split("\n--- /")[0].splitlines()
        verdict = next((line for line in lines if line.startswith(("FAILED", "SystemExit", "passed"))), lines[-1])
        print("seed %d: %.400s" % (options.seed, lines[-1] if done.returncode and "passed" in verdict else verdict), flush=True)
        failed += [options.seed] * (done.returncode != 0)
        count += 1
    print("%d of %d seeds failed; --seed N repeats one: %s" % (len(failed), count, failed))
    return bool(failed)
