# Publishes a tag through npm trusted publishing, which needs no stored token and attaches provenance.
# This workflow has not run yet. Before the first release, register it as the trusted publisher and disable tokens.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  publish:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    environment: npm
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # Trusted publishing needs npm 11.5.1 and Node 22.14 or newer.
      - uses: actions/setup-node@v4
        with:
          node-version: '24'
      - name: Check that the tag matches the package version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - name: Check that the changelog lists the version
        run: grep -qF "## [${GITHUB_REF_NAME#v}]" CHANGELOG.md
      - run: .ci/run
      - run: npm publish --access public
