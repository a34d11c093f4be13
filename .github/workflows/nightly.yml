name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        # `production` needs a mirror of Debian, and more memory than the default runner of a private repository has.
        part: ${{ fromJSON(vars.DEBIAN_MIRROR && vars.LARGE_RUNNER && '["defaults", "upgrade", "docker", "ubuntu", "rocky", "production"]' || '["defaults", "upgrade", "docker", "ubuntu", "rocky"]') }}
    runs-on: ${{ matrix.part == 'production' && vars.LARGE_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      # The lab needs 40 GB for four virtual machines, and Rust is installed for the user of the runner.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache
      - run: sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" "PROVISION_TEST_MIRROR=$MIRROR" tests/nightly.sh ${{ matrix.part }}
        env:
          MIRROR: ${{ vars.DEBIAN_MIRROR }}
      - if: failure()
        run: sudo chmod -R a+rX lab-evidence || true
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence-${{ matrix.part }}
          path: lab-evidence
  walk:
    strategy:
      fail-fast: false
      matrix:
        shape: [workers, both]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # tests/run needs Debian 12, and podman needs a file system that is no overlay.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup component add clippy rustfmt
      # The id of the run is a new seed each night, and also that of the random tests in memory.
      - run: PROPTEST_RNG_SEED=$((GITHUB_RUN_ID % 1000000)) tests/run --topic invariants
      - if: ${{ !cancelled() }}
        run: tests/run --walk "$GITHUB_RUN_ID" 40 ${{ matrix.shape }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence-walk-${{ matrix.shape }}
          path: lab-evidence
