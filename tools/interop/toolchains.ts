/** The other implementations: what is needed for each, and how its node is built. */

import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Dialect } from 'quorate/codec'
import { compile, type Recipe } from '../../test/support/compile.ts'

/** A language whose implementation can be a peer. */
export type Language = 'go' | 'rust'

/** A node of another implementation, ready to be run. */
export interface Implementation {
  /** What it is, for people. */
  readonly name: string
  readonly dialect: Dialect
  readonly program: string
  /** Arguments by which it works in another of its ways. */
  readonly otherArgs: readonly string[]
}

interface Toolchain extends Pick<Recipe, 'probe' | 'needs' | 'fetch'> {
  readonly name: string
  readonly dialect: Dialect
  readonly otherArgs: readonly string[]
  /** Builds into a folder. */
  readonly build: (folder: string) => Recipe['command']
  readonly program: string
}

const here = dirname(fileURLToPath(import.meta.url))
/** Kept, so that what has been compiled once is not compiled again; not in node_modules, which `npm ci` removes. */
const cache = join(dirname(dirname(here)), '.interop')
const exe = process.platform === 'win32' ? '.exe' : ''

const toolchains: Readonly<Record<Language, Toolchain>> = {
  go: {
    name: 'etcd-io/raft',
    dialect: 'etcd',
    probe: ['go', 'version'],
    needs: 'Go 1.26 or newer on the PATH (https://go.dev)',
    fetch: ['go', 'mod', 'download'],
    // Its writes can be asynchronous, which is another order of events inside.
    otherArgs: ['--async'],
    build: (folder) => ['go', 'build', '-mod=readonly', '-o', join(folder, `node${exe}`), '.'],
    program: `node${exe}`,
  },
  rust: {
    name: 'raft-rs',
    dialect: 'raft-rs',
    probe: ['cargo', '--version'],
    needs: 'Rust with cargo on the PATH (https://rustup.rs; 1.95 was used)',
    fetch: ['cargo', 'fetch', '--locked', '--color=never'],
    otherArgs: [],
    build: (folder) => ['cargo', 'build', '--locked', '--color=never', '--target-dir', folder],
    program: join('debug', `interop-node${exe}`),
  },
}

/** What a language's implementation is called. */
export function nameOf(language: Language): string {
  return toolchains[language].name
}

/**
 * Builds the node of another implementation; what the tools say goes to `progress`, line by line.
 * @throws NotRun if the tools are not there, or the packages are not to be had
 * @throws BuildError if our source does not compile
 */
export async function build(language: Language, progress: (line: string) => void): Promise<Implementation> {
  const { name, dialect, probe, needs, fetch, otherArgs, build: command, program } = toolchains[language]
  const folder = join(cache, language)
  const source = join(here, language)
  await compile({ source, folder, probe, needs, fetch, command: command(folder) }, progress)
  return { name, dialect, program: join(folder, program), otherArgs }
}
