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
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: '^26.12.1'
          cache: npm
      - uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - name: Cache the DNS records of pods, in one name server
        run: |
          kubectl -n kube-system get configmap/coredns -o yaml | sed '/disable success cluster.local/d' | kubectl replace -f -
          kubectl -n kube-system scale deployment/coredns --replicas=1
          kubectl -n kube-system rollout restart deployment/coredns
          kubectl -n kube-system rollout status deployment/coredns
      - run: npm ci
      - run: docker build -f examples/apps/kv/deploy/Dockerfile -t quorate-kv .
      - run: docker build -f examples/shop/Dockerfile -t quorate-shop .
      - run: kind load docker-image quorate-kv quorate-shop
      - run: npm run test:containers -- compose kv shop
