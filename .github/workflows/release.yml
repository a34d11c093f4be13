name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install -y jq rpm dnf gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user-static
      - run: release/build.sh
      - run: sudo release/check.sh
      # The file exists only when the tag is the version of the program. A maintainer publishes the draft.
      - run: test -e "target/dist/provision-${GITHUB_REF_NAME#v}.cdx.json"
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
