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
      - uses: actions/setup-node@v6
        with:
          node-version: '24'
      # `npm run test:all` needs Linux tools, such as strace.
      - run: npm ci && npm run demo -- --data .data/demo && npm test
        shell: bash
