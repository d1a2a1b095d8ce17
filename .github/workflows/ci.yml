name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    # The tests use Debian's packages, and create network namespaces and loop devices.
    container:
      image: node:26-bookworm
      options: --init --privileged
    timeout-minutes: 75
    steps:
      # The upgrade tests build released versions from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test
          path: .out/tests
          include-hidden-files: true

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: node:26-bookworm
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    timeout-minutes: 330
    env:
      TALUS_TEST_REQUIRE_DEBIAN: 1
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: testkit/install.sh debian && testkit/install.sh conda && testkit/install.sh releases
      - run: npm ci && npm run test:long -- --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: long-${{ matrix.shard }}
          path: .out/tests
          include-hidden-files: true
