# The suites that take too long for every commit. Each run uses new seeds, which a failure prints.
name: nightly

on:
  schedule:
    - cron: '0 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        script:
          - sim -- --seeds 1000 --seed "$SEED"
          - sim -- --raw-node --seeds 1000 --seed "$SEED"
          - mutants
          - test:slow
          - test:runtimes
          - conformance
          - differential -- --seed "$SEED"
          - kv -- chaos --minutes 5
          - kv -- chaos --minutes 5 --leases
          - check:package -- bun deno latest
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
          cache: npm
      - if: matrix.script == 'conformance' || startsWith(matrix.script, 'differential')
        uses: actions/setup-go@v6
        with:
          go-version-file: tools/etcd/differential/reference/go.mod
          cache-dependency-path: tools/etcd/differential/reference/go.sum
      - name: Choose seeds that no earlier run has used
        run: echo "SEED=$((10000000 + GITHUB_RUN_NUMBER * 1000))" >>"$GITHUB_ENV"
      - run: npm ci
      - run: npm run ${{ matrix.script }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: traces-${{ strategy.job-index }}
          path: .sim
          include-hidden-files: true
          if-no-files-found: ignore
