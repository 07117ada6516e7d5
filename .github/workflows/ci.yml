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
          # Tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/as-root
        env:
          SDDC_PVE_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
          SDDC_PVE_RUN: ${{ github.run_number }}
        with:
          command: .ci/run
          logs: change

  slices:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    outputs:
      numbers: ${{ steps.rota.outputs.numbers }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: rota
        shell: bash
        run: |
          numbers=$(cargo xtask rota | sed -n 's/^slice \([0-9]*\).*/\1/p' | paste -sd,)
          echo "numbers=[$numbers]" >>"$GITHUB_OUTPUT"

  rota:
    needs: slices
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      max-parallel: 8
      matrix:
        slice: ${{ fromJSON(needs.slices.outputs.numbers) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/as-root
        with:
          command: cargo xtask test --slice ${{ matrix.slice }}
          logs: slice-${{ matrix.slice }}
