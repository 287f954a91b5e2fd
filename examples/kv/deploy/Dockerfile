# Bundles examples/kv into one file and runs it on a plain Node.js image.
# Build it from the root of the repository: docker build -f examples/kv/deploy/Dockerfile -t quorate-kv .

FROM node:24-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc tsconfig.json ./
COPY examples/package.json examples/
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY src src
COPY examples examples
RUN npx esbuild examples/kv/main.ts --bundle --platform=node --format=cjs --outfile=kv.cjs

FROM node:24-slim
WORKDIR /app
COPY --from=build /build/kv.cjs kv.cjs
RUN mkdir /data && chown node:node /data
USER node
VOLUME /data
EXPOSE 8000 9000
# The exec form delivers SIGTERM to Node.js, so the node can transfer leadership before it exits.
ENTRYPOINT ["node", "kv.cjs"]
