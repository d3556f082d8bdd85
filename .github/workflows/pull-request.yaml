# Checks pull requests, the main branch and releases. Each job is one suite of .ci/suites.
name: Pull request

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: ${{ matrix.suite }}
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and need root for network namespaces and loop devices.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        suite: [test, lint, replay, race, services, endtoend, consensus, faults, lab, deploy]
    env:
      # A new tag has no earlier commit, so all suites run.
      BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the code is compared with BASE
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.work
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none

      - run: .ci/run ${{ matrix.suite }}
