/** Builds the etcd-io/raft and raft-rs nodes. */

import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Dialect } from 'quorate/codec'
import { type BuildSpec, compile, exe, goToolchain, rustToolchain } from '../../test/support/compile.ts'

export type Language = 'go' | 'rust'

/** A compiled node of another Raft implementation. */
export interface Implementation {
  readonly name: string
  readonly dialect: Dialect
  readonly program: string
  /** Arguments that enable asynchronous storage writes; empty if the program has no such mode. */
  readonly asyncArgs: readonly string[]
}

interface Toolchain extends Pick<BuildSpec, 'probe' | 'needs' | 'fetch'> {
  readonly name: string
  readonly dialect: Dialect
  readonly asyncArgs: readonly string[]
  /** Returns the build command for an output directory. */
  readonly build: (folder: string) => BuildSpec['command']
  readonly program: string
}

const sourceDir = dirname(fileURLToPath(import.meta.url))
/** Build cache. Kept outside node_modules, which `npm ci` deletes. */
const cache = join(dirname(dirname(sourceDir)), '.interop')

const toolchains: Readonly<Record<Language, Toolchain>> = {
  go: {
    name: 'etcd-io/raft',
    dialect: 'etcd',
    ...goToolchain,
    asyncArgs: ['--async'],
    build: (folder) => ['go', 'build', '-mod=readonly', '-o', join(folder, `node${exe}`), '.'],
    program: `node${exe}`,
  },
  rust: {
    name: 'raft-rs',
    dialect: 'raft-rs',
    ...rustToolchain,
    asyncArgs: [],
    build: (folder) => ['cargo', 'build', '--locked', '--color=never', '--target-dir', folder],
    program: join('debug', `interop-node${exe}`),
  },
}

export function implementationName(language: Language): string {
  return toolchains[language].name
}

/** Builds the node for `language`. Throws the errors of {@link compile}. */
export async function build(language: Language, log: (line: string) => void): Promise<Implementation> {
  const { name, dialect, probe, needs, fetch, asyncArgs, build: command, program } = toolchains[language]
  const folder = join(cache, language)
  const source = join(sourceDir, language)
  await compile({ source, folder, probe, needs, fetch, command: command(folder) }, log)
  return { name, dialect, program: join(folder, program), asyncArgs }
}
