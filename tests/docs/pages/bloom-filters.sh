# shellcheck shell=bash
# before: BF.RESERVE seen
start 1
