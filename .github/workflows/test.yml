name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      nightly:
        description: Run the nightly tests
        type: boolean

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    # The suite kubernetes needs cgroup v1, which GitHub's runners lack. The repository variable KUBERNETES_RUNNER is the
    # label of a runner that has it, with Docker and 6 GB of free memory.
    runs-on: ${{ matrix.tier == 'kubernetes' && vars.KUBERNETES_RUNNER || 'ubuntu-24.04' }}
    strategy:
      fail-fast: false
      matrix:
        tier: >-
          ${{ fromJSON((github.event_name == 'schedule' || inputs.nightly)
          && '["full", "after-full", "soak", "kubernetes"]' || '["ci"]') }}
    env:
      SLOTWIRE_PEERS: /var/tmp/slotwire-peers # shared by all builds
      SLOTWIRE_REQUIRE_PEERS: 1
    container:
      image: debian:12
      # The tests create network namespaces, TAP devices and mounts. --init reaps orphaned node processes.
      # podman builds the image for Kubernetes in /tmp, and its overlay driver cannot use the container's own overlay.
      options: --privileged --init ${{ matrix.tier == 'kubernetes' && '--volume /tmp' || '' }}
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

      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          post-cleanup: none

      # GITHUB_PATH puts each directory first in the PATH of the later steps.
      - name: Install GCC and Node.js
        run: |
          for tool in gcc-16 node-26; do
            tests/lib/with_peer "$tool" sh -c 'echo "${PATH%%:*}" >> "$GITHUB_PATH"'
          done

      - name: Install Redis and Valkey
        run: |
          for peer in redis-7.4 redis-8.8 valkey-9.1; do
            tests/lib/with_peer "$peer" redis-server --version
          done

      # The tests install their other dependencies. The time limits are on the steps, so that the logs are still uploaded.
      - name: Run the fixed and the selected tests
        if: matrix.tier == 'ci'
        timeout-minutes: 90
        run: .ci/run
        env:
          SLOTWIRE_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}

      - name: Run the full tier
        if: matrix.tier == 'full'
        timeout-minutes: 300
        run: scripts/test --full

      - name: Run the tests that the full tier omits
        if: matrix.tier == 'after-full'
        timeout-minutes: 120
        run: scripts/test --after-full

      - name: Run the random tests with new seeds
        if: matrix.tier == 'soak'
        timeout-minutes: 180
        run: scripts/test --soak 60

      # A skipped test does not fail a run, so the warning shows that nothing was tested. tests/kubernetes/run has the same check.
      - name: Run the trials on Kubernetes
        if: matrix.tier == 'kubernetes'
        timeout-minutes: 180
        run: |
          if [ -e /sys/fs/cgroup/memory/tasks ]; then
            scripts/test kubernetes
          else
            echo "::warning::Skipped the suite kubernetes: this runner lacks cgroup v1. Set KUBERNETES_RUNNER to one that has it."
          fi

      - name: Keep the logs and the fuzzers' failing inputs
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.tier }}-${{ github.run_attempt }}
          retention-days: 30
          path: |
            build-logs
            build*/build.log
            build*/meson-logs/meson-log.txt
            build-fuzz-check/crash-*
            build-fuzz-check/leak-*
            build-fuzz-check/oom-*
            build-fuzz-check/timeout-*
