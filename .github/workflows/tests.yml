name: tests
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      # Warnings are errors, and each release of clippy has new ones.
      - run: rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt && rustup default 1.100.1
      - run: tests/run
  list:
    runs-on: ubuntu-24.04
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          jobs=$(tests/run --jobs)
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"
  lab:
    name: ${{ matrix.job.name }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # tests/run needs Debian 12, and podman needs a file system that is no overlay.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host --volume /var/lib/containers
    env:
      PROVISION_TEST_SHAPE: ${{ matrix.job.shape }}
    steps:
      # One test builds an earlier release from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      # Some tests run programs in these languages.
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup component add clippy rustfmt
      - run: ${{ matrix.job.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence-${{ strategy.job-index }}
          path: lab-evidence
