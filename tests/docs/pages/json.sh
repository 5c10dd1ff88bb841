# shellcheck shell=bash
# before: JSON.SET cart
start 1
