/** Packs the package and installs the tarball into an empty project. */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The root of this repository. */
export const repository: string = fileURLToPath(new URL('../..', import.meta.url))

/** A project that has quorate installed. */
export interface Project {
  readonly folder: string
  /** The paths in the tarball. */
  readonly files: readonly string[]
  remove(): void
}

/** The files that `npm pack` needs. */
const sources = [
  'package.json',
  'README.md',
  'LICENSE',
  'CHANGELOG.md',
  'tsconfig.json',
  'tsconfig.src.json',
  'tsup.config.ts',
  'bin',
  'src',
]

/** Packs in a temporary copy, so that a concurrent build in the repository is not affected. */
export function install(): Project {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-package-'))
  const staged = join(folder, 'staged')
  mkdirSync(staged)
  for (const file of sources) cpSync(join(repository, file), join(staged, file), { recursive: true })
  symlinkSync(join(repository, 'node_modules'), join(staged, 'node_modules'))
  const [packed] = JSON.parse(run('npm', ['pack', '--json', '--pack-destination', folder], staged)) as [
    { filename: string; files: { path: string }[] },
  ]
  const target = join(folder, 'node_modules/quorate')
  mkdirSync(target, { recursive: true })
  run('tar', ['-xzf', join(folder, packed.filename), '-C', target, '--strip-components=1'], folder)
  cpSync(join(repository, 'node_modules/eventemitter3'), join(folder, 'node_modules/eventemitter3'), {
    recursive: true,
  })
  return {
    folder,
    files: packed.files.map(({ path }) => path),
    remove: () => {
      rmSync(folder, { recursive: true })
    },
  }
}

/** Runs a program and returns its stdout. Throws with its output if the program fails. */
export function run(program: string, args: readonly string[], cwd: string): string {
  const { status, error, stdout, stderr } = spawnSync(program, args, { cwd, encoding: 'utf8' })
  if (error !== undefined) throw error
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} exited with ${status}:\n${stdout}${stderr}`)
  return stdout
}
