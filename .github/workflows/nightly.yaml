# Runs all suites, whatever has changed, with random seeds and without cached results.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and need root for network namespaces and loop devices.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        target: [test-full, eval]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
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
        if: matrix.target == 'test-full'
        with:
          init-shell: none

      - if: matrix.target != 'eval'
        run: go clean -testcache && make --keep-going ${{ matrix.target }}
      - name: Add the scores to the job summary
        if: matrix.target == 'eval'
        run: make --silent eval | tee "$GITHUB_STEP_SUMMARY"
