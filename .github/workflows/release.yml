# Publishes a tag through npm trusted publishing, which needs no stored token. See "Releasing" in
# docs/CONTRIBUTING.md.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  prepared:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '24'
      - name: Check that the tag matches the package version
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version package.json)"
      # Provenance requires package.json to name this repository, in the same letter case.
      - name: Check that prepare-release has run for this repository and version
        run: |
          node tools/release/main.ts "$GITHUB_REPOSITORY"
          git diff --exit-code

  check:
    uses: ./.github/workflows/ci.yml

  runtimes:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '24'
      # The check installs each supported version of Node.js from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      - run: npm ci
      - run: npm run check:package -- --all

  # A separate job, so that the tests and their dependencies run without the permission to publish.
  publish:
    needs: [prepared, check, runtimes]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: npm
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # Trusted publishing needs npm 11.5.1 or later.
      - uses: actions/setup-node@v6
        with:
          node-version: '24'
      - run: npm ci --ignore-scripts
      - name: Publish, under the tag `next` for a prerelease
        run: |
          if [[ "$GITHUB_REF_NAME" == *-* ]]; then tag=next; else tag=latest; fi
          npm publish --provenance --access public --tag "$tag"
