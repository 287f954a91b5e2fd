/** Reports the size of tree-shaken, minified browser bundles. */

import { gzipSync } from 'node:zlib'
import { buildSync } from 'esbuild'
import type { Benchmark } from './report.ts'

interface SizeResult {
  readonly bench: 'size'
  readonly source: string
  readonly bytes: number
  readonly gzippedBytes: number
}

const programs = [
  `export { RawNode, MemStorage } from './src/index.ts'`,
  `export * from './src/index.ts'`,
  `export { RaftNode } from './src/index.ts'`,
  `export * from './src/codec/index.ts'`,
]

export const sizeBenchmark: Benchmark<SizeResult> = {
  run,
  rows: ({ source, bytes, gzippedBytes }) => [{ source, bytes, gzipped: gzippedBytes }],
}

function run(report: (result: SizeResult) => void): void {
  for (const contents of programs) {
    const { outputFiles } = buildSync({
      stdin: { contents, resolveDir: process.cwd() },
      bundle: true,
      minify: true,
      platform: 'browser',
      format: 'esm',
      target: 'es2023',
      write: false,
    })
    const code = outputFiles[0]?.contents ?? new Uint8Array()
    report({
      bench: 'size',
      source: contents.replace('./src/index.ts', 'quorate').replace('./src/codec/index.ts', 'quorate/codec'),
      bytes: code.length,
      gzippedBytes: gzipSync(code).length,
    })
  }
}
