name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # The tests create network namespaces, TAP devices and mounts. --init reaps orphaned node processes.
      options: --privileged --init
    steps:
      # Without git, the checkout action downloads a tarball that has no history.
      - name: Install git
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends git ca-certificates

      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # scripts/check and the selection of tests compare the tree with earlier commits
          persist-credentials: false

      # The tests install their own dependencies.
      - name: Run the fixed and the selected tests
        run: .ci/run
        env:
          SLOTWIRE_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
