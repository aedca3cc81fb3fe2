# Runs .ci/run: the lints and both tiers of tests. It takes about an hour on two cores.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # tests/setup installs packages of Debian 12, as root.
      image: rust:1.95.0-bookworm
      # The tests mount small disks, create network namespaces and boot systemd. --init reaps killed nodes.
      options: --privileged --init --shm-size 1g
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # For the JavaScript clients and engines. Debian 12 has only Node.js 18.
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # tests/setup installs Redis 7.2 and 8.8 with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The checkout belongs to the runner's user, and tests/install lists its files as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
