name: containers

on:
  schedule:
    - cron: '0 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  procedures:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: '24'
          cache: npm
      - uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - run: npm ci
      - run: docker build -f examples/apps/kv/deploy/Dockerfile -t quorate-kv .
      - run: docker build -f examples/shop/Dockerfile -t quorate-shop .
      - run: kind load docker-image quorate-kv quorate-shop
      - run: npm run test:containers -- compose kv shop
