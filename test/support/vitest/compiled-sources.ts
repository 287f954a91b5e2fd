/**
 * The library as Node runs it, compiled once for all tests. As modules of Vite every call from one file to another goes
 * through an object with getters: what computes takes a third longer, and each worker waits for each file.
 */

import { mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, sep } from 'node:path'
import { buildSync } from 'esbuild'
import type { Plugin } from 'vitest/config'

const root = join(import.meta.dirname, '../../..')
const sources = join(root, 'src')

/** Where the compiled files go: a module each, as the tests ask for parts of the library. Gone when the process ends. */
function compile(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-compiled-')))
  process.once('exit', () => {
    rmSync(folder, { recursive: true, force: true })
  })
  buildSync({
    absWorkingDir: root,
    entryPoints: readdirSync(sources, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .map((file) => join(sources, file)),
    outbase: sources,
    outdir: folder,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    sourcemap: true,
  })
  return folder
}

/** Whatever a test, an example or a benchmark imports of `src/` is the compiled module. */
export function compiledSources(): Plugin {
  let folder: string | null = null
  return {
    name: 'compiled-sources',
    enforce: 'pre',
    // What is external is imported by Node itself.
    config: () => ({ test: { server: { deps: { external: [/[\\/]quorate-compiled-/] } } } }),
    configureVitest({ vitest }) {
      // Who watches wants to see what he has changed, and coverage is told of the files as they are.
      if (!vitest.config.watch && !vitest.config.coverage.enabled) folder = compile()
    },
    async resolveId(source, importer, options) {
      if (folder === null || importer === undefined) return null
      const found = await this.resolve(source, importer, { ...options, skipSelf: true })
      if (found === null || !found.id.startsWith(`${sources.replaceAll(sep, '/')}/`)) return null
      return join(folder, relative(sources, found.id).replace(/\.ts$/, '.mjs'))
    },
  }
}
