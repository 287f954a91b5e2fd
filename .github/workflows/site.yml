# Deploys the site to GitHub Pages after a release, so that it describes a published version.
name: site

on:
  # By default, Pages accepts deployments only from the default branch. This event runs there, unlike the push
  # of a tag.
  workflow_run:
    workflows: [release]
    types: [completed]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: site

jobs:
  build:
    # A pull request can also run a workflow with the name `release`.
    if: >-
      github.event_name == 'workflow_dispatch' ||
      (github.event.workflow_run.event == 'push' && github.event.workflow_run.conclusion == 'success')
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      pages: read
    outputs:
      deploy: ${{ steps.version.outputs.deploy }}
    steps:
      - uses: actions/checkout@v6
        with:
          ref: ${{ github.event.workflow_run.head_sha || github.sha }}
          persist-credentials: false
          # The next step reads the tags.
          fetch-depth: 0
      - id: version
        name: Deploy a prerelease only if there is no stable release
        run: |
          stable=$(git tag --list 'v[1-9]*' | sed '/-/d')
          if [[ "$(jq -r .version package.json)" != *-* || -z "$stable" ]]; then
            echo deploy=true >>"$GITHUB_OUTPUT"
          fi
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
      - id: pages
        uses: actions/configure-pages@v6
      - run: npm ci
      - run: npm run docs -- --base "$BASE_PATH/"
        env:
          BASE_PATH: ${{ steps.pages.outputs.base_path }}
      - uses: actions/upload-pages-artifact@v4
        with:
          path: docs/api

  deploy:
    needs: build
    if: needs.build.outputs.deploy == 'true'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    permissions:
      pages: write
      id-token: write
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
