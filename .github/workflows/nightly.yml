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
        part: [defaults, upgrade, production]
    runs-on: ubuntu-24.04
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
