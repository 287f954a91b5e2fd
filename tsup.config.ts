/// <reference types="node" />
import { rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { defineConfig, type Options } from 'tsup'

const entryPoints = {
  index: 'src/index.ts',
  codec: 'src/codec/index.ts',
  cluster: 'src/node/index.ts',
  machines: 'src/machines/index.ts',
  node: 'src/server/index.ts',
  client: 'src/client/index.ts',
  tcp: 'src/transport/tcp/index.ts',
  testing: 'src/testing/index.ts',
  wal: 'src/storage/wal/index.ts',
}

const common = {
  tsconfig: 'src/tsconfig.json',
  target: 'node20',
  platform: 'node',
  // By default tsup writes `fs` for `node:fs`.
  removeNodeProtocol: false,
  // The entry points share one copy of each class.
  splitting: true,
  treeshake: true,
} satisfies Options

// The builds run concurrently, so tsup's `clean` option could delete the output of one of them.
rmSync('dist', { recursive: true, force: true })

// Node.js loads the ES modules for both `import` and `require`. The CommonJS build is for loaders that cannot, such as
// Jest's.
export default defineConfig([
  {
    ...common,
    format: 'esm',
    entry: {
      ...entryPoints,
      // Not public entry points. Modules share a chunk if the same entries reach them, so these two keep RawNode and
      // MemStorage out of the chunk that imports eventemitter3. A bundler can then drop it when RaftNode is not used.
      'raft-node': 'src/node/raft-node.ts',
      'raw-node': 'src/core/raw-node.ts',
      quorate: 'src/cli/main.ts',
    },
    // esbuild keeps the doc comments of class members. Those of the public ones are in the declarations.
    plugins: [
      {
        name: 'omit-doc-comments',
        renderChunk: (code) => ({ code: code.replaceAll(/^ +\/\*\*[^]*?\*\/\n/gm, '') }),
      },
    ],
    // Both formats share the CommonJS declarations, so that their classes are the same types.
    onSuccess: async () => {
      for (const name of Object.keys(entryPoints))
        await writeFile(`dist/${name}.d.ts`, `export * from './${name}.cjs'\n`)
    },
  },
  {
    ...common,
    format: 'cjs',
    entry: entryPoints,
    // This second copy of the code would otherwise take the package over its size limit. Functions and classes keep their names.
    minifyWhitespace: true,
    minifyIdentifiers: true,
    keepNames: true,
    esbuildOptions: (options) => void (options.lineLimit = 160),
    dts: {
      // The declarations use these libraries, which the consumer's `lib` may lack.
      banner: '/// <reference lib="es2020" />\n/// <reference lib="esnext.disposable" />',
      compilerOptions: {
        // tsup sets baseUrl for the declarations, which TypeScript 6 rejects by default.
        ignoreDeprecations: '6.0',
        // `npm run check` does the type checking; isolatedDeclarations needs no inference.
        noCheck: true,
        types: [],
      },
    },
  },
])
