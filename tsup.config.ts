import { defineConfig } from 'tsup'

// All entry points are built together with code splitting, so that they share one copy of each class.
export default defineConfig({
  entry: {
    index: 'src/index.ts',
    // Not a public entry point. A separate chunk lets bundlers drop eventemitter3 when only RawNode is used.
    'raft-node': 'src/node/raft-node.ts',
    codec: 'src/codec/index.ts',
    events: 'src/events/index.ts',
    node: 'src/server/index.ts',
    recovery: 'src/recovery/index.ts',
    sim: 'src/sim/index.ts',
    'sim-raw-node': 'src/sim/raw-node/index.ts',
    tcp: 'src/transport/tcp/index.ts',
    testing: 'src/testing/index.ts',
    wal: 'src/storage/wal/index.ts',
    'quorate-wal': 'src/storage/wal/cli.ts',
  },
  tsconfig: 'tsconfig.src.json',
  format: ['esm'],
  target: 'node20',
  platform: 'node',
  dts: {
    // The declarations use `AsyncDisposable`, which the consumer's `lib` may lack.
    banner: '/// <reference lib="esnext.disposable" />',
    compilerOptions: {
      // tsup sets baseUrl for the declarations, which TypeScript 6 rejects by default.
      ignoreDeprecations: '6.0',
      // `npm run check` does the type checking; isolatedDeclarations needs no inference.
      noCheck: true,
      types: [],
    },
  },
  // By default tsup writes `fs` for `node:fs`.
  removeNodeProtocol: false,
  external: ['eventemitter3'],
  clean: true,
  sourcemap: true,
  splitting: true,
  treeshake: true,
})
