# Runs .ci/run for every commit. Every night, for a tag and on request, it runs `.ci/run --full` instead. A full run of
# the main branch also publishes the manual and the documentation of the libraries.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # tests/setup installs packages of Debian 12, as root.
      image: rust:1.100.1-bookworm
      # The tests mount small disks, create network namespaces and boot systemd. --init reaps killed nodes.
      options: --privileged --init --shm-size 1g
    env:
      DEBIAN_FRONTEND: noninteractive
      IS_FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag' }}
      CACHED: |
        /var/cache/outboard-ci
        /usr/local/cargo/registry
        /usr/local/cargo/bin/cargo-nextest
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # For the JavaScript clients and engines. Debian 12 has only Node.js 18.
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # tests/setup installs Redis 7.2 and 8.8 with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Without zstd, the cache would be compressed with gzip.
      - run: apt-get update -qq && apt-get install -y -qq zstd
      # Every run begins with the newest cache of the main branch. .ci/cache removes what is stale.
      - uses: actions/cache/restore@v4
        with:
          path: ${{ env.CACHED }}
          key: ci-${{ github.sha }}
          restore-keys: ci-
      # The checkout belongs to the runner's user, and .ci/cache fetches from it as root.
      - run: git config --global --add safe.directory '*'
      - run: .ci/run ${{ env.IS_FULL == 'true' && '--full' || '' }}
      - uses: actions/cache/save@v4
        if: github.event_name == 'push' && github.ref_type == 'branch'
        with:
          path: ${{ env.CACHED }}
          key: ci-${{ github.sha }}
      - id: site
        uses: actions/upload-pages-artifact@v4
        if: env.IS_FULL == 'true' && github.ref == 'refs/heads/main'
        with:
          path: /var/cache/outboard-ci/checkout/target/site
    outputs:
      site: ${{ steps.site.outputs.artifact_id }}

  # The repository's settings must name GitHub Actions as the source of its Pages.
  publish:
    needs: check
    if: needs.check.outputs.site != ''
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
