import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { UnavailableError } from '../../test/support/compile.ts'

/**
 * Bundles the current node process with the library's source at the commit `ref`, with the options of tools/bench.mjs.
 * @throws UnavailableError if Git is missing or does not know `ref`
 */
export function bundleBaseline(ref: string, outfile: string): void {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-baseline-'))
  try {
    extract(ref, directory)
    buildSync({
      entryPoints: ['bench/node/quorate-process.ts'],
      outfile,
      // Its `paths` resolve `quorate` to the extracted source.
      tsconfig: join(directory, 'tsconfig.json'),
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      target: 'node20',
    })
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function extract(ref: string, directory: string): void {
  const archive = join(directory, 'source.tar')
  try {
    execFileSync('git', ['archive', '--output', archive, ref, 'src', 'tsconfig.json', 'package.json'], {
      stdio: 'pipe',
    })
    execFileSync('tar', ['-xf', archive, '-C', directory], { stdio: 'pipe' })
  } catch (error) {
    throw new UnavailableError(`Cannot extract the baseline ${ref}: ${(error as Error).message.trim()}`, {
      cause: error,
    })
  }
}
