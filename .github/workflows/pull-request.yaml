# Checks pull requests and the main branch. The jobs together run the same targets as .ci/run.
name: Pull request

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and need root for network namespaces and loop devices.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [lint, test, test-integration, test-race, eval]
    env:
      RAPID_SEED: 1
      TRIFLOW_TEST_SEEDS: 30
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 2 # the protobuf API is compared with the previous commit
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.work
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.target == 'test-integration'
        with:
          init-shell: none

      - if: matrix.target != 'eval'
        run: make ${{ matrix.target }}
      - name: Add the scores to the job summary
        if: matrix.target == 'eval'
        run: make --silent eval | tee "$GITHUB_STEP_SUMMARY"
