# Build it from the root of the repository: docker build -f examples/shop/Dockerfile -t quorate-shop .
# In your own project, `npm ci` installs quorate-raft and its command, and you need no bundler.

FROM node:26-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc tsconfig.json ./
COPY examples/package.json examples/
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY src src
COPY examples/shop/*.mjs ./
RUN npx esbuild member=member.mjs web=web.mjs quorate=src/cli/main.ts \
  --bundle --platform=node --format=esm --outdir=out --out-extension:.js=.mjs

FROM node:26-slim
WORKDIR /app
COPY --from=build /build/out /build/package.json ./
RUN ln -s /app/quorate.mjs /usr/local/bin/quorate-raft
ENV QUORATE_CLUSTER=shop QUORATE_ENDPOINTS=127.0.0.1:7100
USER node
