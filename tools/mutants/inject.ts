/** Injects a mutant at bundle time. The source files on disk are never modified. */

import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'
import type { Mutant } from './catalog.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** A mutant is out of date with the source or the tests, so its result would be meaningless. */
export class InvalidMutantError extends Error {
  override readonly name = 'InvalidMutantError'
}

/** Returns `source` with the mutant applied. */
export function mutate(source: string, { id, file, find, replace }: Mutant): string {
  const count = source.split(find).length - 1
  if (count !== 1)
    throw new InvalidMutantError(
      `${id}: expected one match in ${file}, found ${count}: ${JSON.stringify(find)}`,
    )
  return source.replace(find, () => replace)
}

/** Bundles `program` into `outfile` with the mutant applied, or unmodified if `mutant` is null. */
export async function bundle(
  mutant: Mutant | null,
  outfile: string,
  program = 'tools/mutants/search.ts',
): Promise<void> {
  // Mutate before the build: esbuild would wrap an error thrown by a plugin.
  const contents = mutant === null ? '' : mutate(readFileSync(join(root, mutant.file), 'utf8'), mutant)
  const plugin: Plugin = {
    name: 'mutant',
    setup(bundler) {
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        if (mutant === null || relative(root, path) !== mutant.file) return undefined
        return { contents, loader: 'ts' }
      })
    },
  }
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [join(root, program)],
    outfile,
    bundle: true,
    metafile: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    logLevel: 'silent',
    plugins: [plugin],
    // CommonJS packages, such as commander, need `require`.
    banner: { js: `const require = (await import('node:module')).createRequire(import.meta.url)` },
  })
  if (mutant !== null && !(mutant.file in metafile.inputs))
    throw new InvalidMutantError(`${mutant.id}: ${program} does not import ${mutant.file}`)
}
