# The checks of every change. `make help` describes the targets.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call: # by a release
  schedule:
    - cron: "17 4 * * 1" # a release of compose can break a commit that has passed

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

env:
  RUST: 1.100.1 # the rust-version of Cargo.toml; fixed, since a newer clippy finds more in the same commit

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUST" --profile minimal --component clippy,rustfmt
      - run: RUSTUP_TOOLCHAIN=$RUST make lint CARGO_FLAGS=--locked

  tests:
    name: make ${{ matrix.goal }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        goal: [test test-chosen, current, upgrades, test-all SHARD=1/4, test-all SHARD=2/4, test-all SHARD=3/4, test-all SHARD=4/4]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # `make upgrades` builds the released commits, and `make test-chosen` reads the last ones
      # The tests need Debian's packages, root, and an engine that sees their files. A job's own
      # `container:` would be given the runner's engine.
      - name: Run in a Debian container
        env:
          GOAL: ${{ matrix.goal }}
          COMPOSE: ${{ github.event_name == 'schedule' && 'newest' || '' }} # for `make current`
        run: |
          docker run --rm --init --privileged --cgroupns host --env CI --env COMPOSE --env RENEW_ENGINE_TIER=required \
            --volume "$PWD:/checkout:ro" --volume /var/lib/docker --volume /tmp "rust:$RUST-bookworm" \
            sh -c "chmod 1777 /tmp && cp -r /checkout /renew && make -C /renew $GOAL CARGO_FLAGS=--locked"
