/** Builds the workers of another commit, so that two versions of quorate can alternate in one run. */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buildSync } from 'esbuild'
import { UnavailableError } from '../../test/support/compile.ts'
import { bundlePath } from '../build.ts'

/**
 * Bundles the node worker at the commit `ref` as the script `baseline-process`, with the options of tools/bench.mjs. The
 * worker comes from that commit too, because the current one may use an API that the commit does not have. The
 * script `baseline-host-process` is the current host worker with that commit's library, so that both measure the same.
 * @throws UnavailableError if Git is missing or does not know `ref`
 */
export function bundleBaseline(ref: string): void {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-baseline-'))
  try {
    extract(ref, directory)
    buildSync({
      entryPoints: {
        'baseline-process': join(directory, 'bench/node/quorate-process.ts'),
        'baseline-host-process': 'bench/groups/host-process.ts',
      },
      outdir: dirname(bundlePath('baseline-process')),
      outExtension: { '.js': '.mjs' },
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
    execFileSync('git', ['archive', '--output', archive, ref], {
      stdio: 'pipe',
    })
    execFileSync('tar', ['-xf', archive, '-C', directory], { stdio: 'pipe' })
  } catch (error) {
    throw new UnavailableError(`Cannot extract the baseline ${ref}: ${(error as Error).message.trim()}`, {
      cause: error,
    })
  }
}
