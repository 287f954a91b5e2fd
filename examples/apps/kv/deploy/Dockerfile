# Bundles examples/apps/kv and the `quorate-raft` command into one file each, on a plain Node.js image.
# Build it from the root of the repository: docker build -f examples/apps/kv/deploy/Dockerfile -t quorate-kv .

FROM node:26-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc tsconfig.json ./
COPY examples/package.json examples/
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY src src
COPY examples examples
COPY tools/support/arguments.ts tools/support/
RUN npx esbuild examples/apps/kv/main.ts --bundle --platform=node --format=cjs --outfile=kv.cjs
RUN npx esbuild src/cli/main.ts --bundle --platform=node --format=esm --outfile=quorate.mjs

FROM node:26-slim
WORKDIR /app
# `quorate-raft --version` reads package.json.
COPY --from=build /build/kv.cjs /build/quorate.mjs /build/package.json ./
RUN ln -s /app/quorate.mjs /usr/local/bin/quorate-raft && mkdir /data && chown node:node /data
ENV QUORATE_CLUSTER=kv QUORATE_ENDPOINTS=127.0.0.1:9000
USER node
VOLUME /data
EXPOSE 8000 9000
# The exec form delivers SIGTERM to Node.js, so the node can transfer leadership before it exits.
ENTRYPOINT ["node", "kv.cjs"]
