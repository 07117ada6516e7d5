---
name: CI

"on":
  push:
  pull_request:
  schedule:
    - cron: 17 2 * * 6
  workflow_dispatch:

permissions:
  contents: read

jobs:
  change:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/as-root
        with:
          command: .ci/run
          logs: change

  release:
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/as-root
        with:
          command: cargo xtask release
          logs: release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages/
          if-no-files-found: error

  areas:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          names=$(sed -n 's/^\[\(.*\)\]$/"\1"/p' xtask/long-tests.txt | paste -sd,)
          echo "names=[$names]" >>"$GITHUB_OUTPUT"

  long-tests:
    needs: areas
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      max-parallel: 8
      matrix:
        area: ${{ fromJSON(needs.areas.outputs.names) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # Some tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/as-root
        with:
          command: cargo xtask test --area ${{ matrix.area }}
          logs: ${{ matrix.area }}
