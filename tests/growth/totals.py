#!/usr/bin/env python3
"""usage: totals.py COUNTER TOTALS, or totals.py --skip REASON. Runs totals.c under counter.c."""
import subprocess
import sys

from tests.growth.node import ENVIRONMENT, counted

if sys.argv[1] == "--skip":
    print("skipped:", sys.argv[2])
    sys.exit(77)
sys.exit(subprocess.run(counted(*sys.argv[1:]), env=ENVIRONMENT, check=False).returncode)
