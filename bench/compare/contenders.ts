/** Who is measured, what is needed for each, and how it is built. */

import { join } from 'node:path'
import { compile } from '../../test/support/compile.ts'
import { builds, installed } from '../installed.ts'
import type { Command } from './peer-process.ts'

/** Somebody who is measured. */
export interface Contender {
  /** As in the result: unlike any other. */
  readonly name: string
  readonly speed: Command
  /** The same, built so that what it allocates can be seen. */
  readonly allocation: Command
}

/** Several that are built together. */
export interface Implementation {
  readonly name: string
  /** @throws NotRun if what it needs is not there */
  prepare(progress: (line: string) => void): Promise<readonly Contender[]>
}

const exe = process.platform === 'win32' ? '.exe' : ''
/** A young generation that holds one sample of what is allocated without a collection (bench/allocation.ts). */
const countingFlags = ['--expose-gc', '--max-semi-space-size=256', '--min-semi-space-size=256']

/**
 * quorate first: it is what the others are compared with.
 * @param scripts - the folder of the bundled peers in JavaScript
 */
export function implementations(scripts: string): readonly Implementation[] {
  return [quorate(scripts), etcd, raftRs, coaty(scripts)]
}

function quorate(scripts: string): Implementation {
  const contender = (name: string, ...flags: readonly string[]): Contender =>
    inNode(name, join(scripts, 'quorate-process.mjs'), flags)
  return {
    name: 'quorate',
    prepare: () =>
      Promise.resolve([contender('quorate'), contender('quorate, not coalesced', '--no-coalescing')]),
  }
}

const etcd: Implementation = {
  name: 'etcd-io/raft',
  prepare: async (progress) => {
    const folder = join(builds, 'go')
    const program = join(folder, `peer${exe}`)
    const recipe = {
      source: 'bench/compare/go',
      folder,
      probe: ['go', 'version'],
      needs: 'Go 1.26 or newer on the PATH (https://go.dev)',
      fetch: ['go', 'mod', 'download'],
      command: ['go', 'build', '-mod=readonly', '-o', program, '.'],
    } as const
    await compile(recipe, progress)
    // Its collector would run beside it; so it takes its turns on the same processor, and its time is in that of the process.
    const contender = (name: string, ...args: readonly string[]): Contender => {
      const command = { program, args, env: { GOMAXPROCS: '1' } }
      return { name, speed: command, allocation: command }
    }
    return [contender('etcd-io/raft'), contender('etcd-io/raft, proposals together', '--together')]
  },
}

const raftRs: Implementation = {
  name: 'raft-rs',
  prepare: async (progress) => {
    const folder = join(builds, 'rust')
    const recipe = {
      source: 'bench/compare/rust',
      folder,
      probe: ['cargo', '--version'],
      needs: 'Rust with cargo on the PATH (https://rustup.rs; 1.95 was used)',
      fetch: ['cargo', 'fetch', '--locked', '--color=never'],
      command: ['cargo', 'build', '--release', '--locked', '--color=never', '--target-dir', folder],
    } as const
    await compile(recipe, progress)
    const contender = (name: string, ...args: readonly string[]): Contender => ({
      name,
      speed: { program: join(folder, 'release', `bench-peer${exe}`), args },
      allocation: { program: join(folder, 'release', `allocation${exe}`), args },
    })
    return [
      contender('raft-rs'),
      contender('raft-rs, batch_append', '--batch-append'),
      contender('raft-rs, and skip_bcast_commit', '--batch-append', '--skip-bcast-commit'),
    ]
  },
}

function coaty(scripts: string): Implementation {
  return {
    name: 'coaty',
    prepare: async (progress) => {
      const folder = await installed('coaty', 'bench/compare/coaty', progress)
      const script = join(scripts, 'coaty-process.mjs')
      return [
        inNode('coaty', script, [folder]),
        inNode('coaty, strings for bytes', script, [folder, '--strings']),
      ]
    },
  }
}

/** With Node as it comes, but for the counting. */
function inNode(name: string, script: string, flags: readonly string[]): Contender {
  const program = process.execPath
  return {
    name,
    speed: { program, args: [script, ...flags] },
    allocation: { program, args: [...countingFlags, script, ...flags] },
  }
}
