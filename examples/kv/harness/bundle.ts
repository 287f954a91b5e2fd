import { join } from 'node:path'
import { build } from 'esbuild'

/**
 * Bundles the KV program into `directory` and returns the file's path. A bundle restarts much faster
 * than the TypeScript sources. The working directory must be the repository root.
 */
export async function buildBundle(directory: string): Promise<string> {
  const outfile = join(directory, 'kv.cjs')
  await build({
    entryPoints: ['examples/kv/main.ts'],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    outfile,
    logLevel: 'error',
  })
  return outfile
}
