/** Injects a mutant at bundle time. The source files on disk are never modified. */

import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'
import type { Mutant } from './catalog.ts'

export const root = fileURLToPath(new URL('../../..', import.meta.url))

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

/** Rejects a failure caused by a stale identifier in `replace`. Such a crash does not show that the bug was detected. */
export function assertNoUndefinedName({ id }: Mutant, failureMessage: string): void {
  const match = /\S+ is not (?:defined|a function)/.exec(failureMessage)
  if (match !== null)
    throw new InvalidMutantError(`${id}: the mutated code uses an undefined name: ${match[0]}`)
}

/** Returns the unmodified content of a file, whose path is relative to the repository root. */
export function readSource(file: string): string {
  return readFileSync(join(root, file), 'utf8')
}

/** Bundles `program` into `outfile` with the mutant applied, or unmodified if `mutant` is null. */
export async function bundle(mutant: Mutant | null, outfile: string, program: string): Promise<void> {
  const sources = new Map(mutant && [[mutant.file, mutate(readSource(mutant.file), mutant)]])
  await bundleWith(sources, outfile, program)
}

/** Bundles `program` into `outfile`, with the contents in `sources` in place of those files. */
export async function bundleWith(
  sources: ReadonlyMap<string, string>,
  outfile: string,
  program: string,
): Promise<void> {
  const plugin: Plugin = {
    name: 'mutant',
    setup(bundler) {
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = sources.get(relative(root, path))
        return contents === undefined ? undefined : { contents, loader: 'ts' }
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
  for (const file of sources.keys())
    if (!(file in metafile.inputs)) throw new InvalidMutantError(`${program} does not import ${file}`)
}
