# macOS and Windows are supported only for development, so the release workflow does not wait for this one.
name: platforms

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # A second download gets such a name. Its space and parentheses break unquoted paths and globs.
          path: quorate (1)
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
      # `npm run test:all` needs Linux tools, such as strace.
      - run: npm ci && npm run demo -- --data .data/demo && npm test && npm run docs
        shell: bash
        working-directory: quorate (1)
