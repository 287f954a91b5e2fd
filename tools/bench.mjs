/**
 * Bundles a benchmark to plain JavaScript and runs it. A TypeScript loader would add overhead that users do not have.
 * `node tools/bench.mjs peers` runs bench/compare/main.ts; any other arguments go to bench/main.ts.
 */

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
const args = process.argv.slice(2)
const name = args.find((arg) => !arg.startsWith('-'))

if (name === 'peers') {
  const entryPoints = ['main', 'quorate-process', 'coaty-process'].map((file) => `bench/compare/${file}.ts`)
  runBundled(entryPoints, [], args.toSpliced(args.indexOf(name), 1))
} else {
  const flags = name === 'core' || name === 'retained' ? ['--expose-gc'] : []
  // An allocation sample must fit in the young generation (see bench/allocation.ts).
  if (name === 'core') flags.push('--max-semi-space-size=256', '--min-semi-space-size=256')
  const workers = []
  if (name === 'node') workers.push('bench/node/quorate-process.ts', 'bench/node/sqlite-process.ts')
  if (name === 'groups') workers.push('bench/node/quorate-process.ts', 'bench/groups/host-process.ts')
  runBundled(['bench/main.ts', ...workers], flags, args)
}

function runBundled(entryPoints, nodeFlags, programArgs) {
  // The bundle is written under node_modules so that it can resolve external packages.
  const cache = join(root, 'node_modules/.cache')
  mkdirSync(cache, { recursive: true })
  const outdir = mkdtempSync(join(cache, 'quorate-bench-'))
  try {
    buildSync({
      absWorkingDir: root,
      entryPoints,
      outdir,
      entryNames: '[name]',
      outExtension: { '.js': '.mjs' },
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      target: 'node20',
    })
    runNode([...nodeFlags, join(outdir, 'main.mjs'), ...programArgs])
  } finally {
    rmSync(outdir, { recursive: true })
  }
}

function runNode(nodeArgs) {
  // Ctrl-C also reaches the benchmark. This process must outlive it to remove the bundle.
  process.on('SIGINT', () => {})
  process.exitCode = spawnSync(process.execPath, nodeArgs, { cwd: root, stdio: 'inherit' }).status ?? 1
}
