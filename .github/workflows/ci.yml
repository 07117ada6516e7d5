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
          command: cargo xtask release && cargo xtask website
          logs: release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages/
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v3
        with:
          path: target/website/

  # The jobs that may write run none of the project's code.
  publish-packages:
    needs: [change, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          version=${GITHUB_REF_NAME#v}
          if [ ! -f "sddc-pve-$version.tar.gz" ]; then
            echo "the tag $GITHUB_REF_NAME does not match the version of the packages" >&2
            exit 1
          fi
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "$version" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." \
            ./*.whl "sddc-pve-$version.tar.gz" SHA256SUMS

  publish-website:
    needs: publish-packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4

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
