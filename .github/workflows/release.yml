# Tests a tag, builds its packages and checksums, and attaches them to a draft release.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  slow-tests:
    uses: ./.github/workflows/run.yml
    with:
      command: npm run test:nightly
      minutes: 90

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The packages must run with the oldest supported C library.
    container: debian:12
    steps:
      - name: Install the build tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends build-essential ca-certificates crossbuild-essential-arm64 git npm
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check that the tag names the version
        run: test "$GITHUB_REF_NAME" = "v$(node --print 'require("./package.json").version')"
      - name: Build
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          npm ci
          npm run release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist-release/
          if-no-files-found: error

  publish:
    needs: [test, slow-tests, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          notes="See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "$notes" SHA256SUMS shoal*
