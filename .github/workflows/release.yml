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
          node-version: '^26.12.1'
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
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
      - run: npm ci
      # With the seed of `.ci/run`, so that a release does not depend on chance.
      - run: QUORATE_SEED=1 npm run test:runtimes

  # Packs the tarball that is published, and checks that file in every supported environment.
  package:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
      # The check installs Node.js 24 from conda-forge, to see that it is refused.
      - uses: mamba-org/setup-micromamba@v2
      - run: npm ci
      - run: npm run check:package -- --all --keep-tarball "$RUNNER_TEMP/package.tgz"
      - uses: actions/upload-artifact@v7
        with:
          name: tarball
          path: ${{ runner.temp }}/package.tgz
          if-no-files-found: error

  # This job installs and builds nothing, so that no dependency runs with the permission to publish.
  publish:
    needs: [prepared, check, runtimes, package]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: npm
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: tarball
      # Trusted publishing needs npm 11.5.1 or later.
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
      # Without `./`, npm can read a path as the name of a GitHub repository.
      - name: Publish, under the tag `next` for a prerelease
        run: |
          if [[ "$GITHUB_REF_NAME" == *-* ]]; then tag=next; else tag=latest; fi
          npm publish ./package.tgz --provenance --access public --tag "$tag"
