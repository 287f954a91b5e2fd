/** The Raft libraries under comparison and how to build their workers. */

import { join } from 'node:path'
import { compile, exe, rustToolchain } from '../../test/support/compile.ts'
import { buildCache, buildGoProgram, installPackages } from '../install.ts'
import type { Variant } from './runner.ts'

export interface Implementation {
  readonly name: string
  /** Builds the worker and returns its variants. Throws `UnavailableError` if a toolchain or package is unavailable. */
  prepare(progress: (line: string) => void): Promise<readonly Variant[]>
}

/** Flags required by bench/allocation.ts. */
const allocationFlags = ['--expose-gc', '--max-semi-space-size=256', '--min-semi-space-size=256']

/**
 * Returns the libraries, starting with quorate, the baseline.
 * @param scriptFolder - folder containing the bundled JavaScript workers
 */
export function implementations(scriptFolder: string): readonly Implementation[] {
  return [quorate(scriptFolder), etcd, raftRs, coaty(scriptFolder)]
}

function quorate(scriptFolder: string): Implementation {
  const variant = (name: string, ...flags: readonly string[]): Variant =>
    nodeVariant(name, join(scriptFolder, 'quorate-process.mjs'), flags)
  return {
    name: 'quorate',
    prepare: () =>
      Promise.resolve([variant('quorate'), variant('quorate, not coalesced', '--no-coalescing')]),
  }
}

const etcd: Implementation = {
  name: 'etcd-io/raft',
  prepare: async (progress) => {
    const program = await buildGoProgram('etcd-raft', 'bench/compare/go', progress)
    // GOMAXPROCS=1 keeps the garbage collector on the same core as the cluster.
    const variant = (name: string, ...args: readonly string[]): Variant => {
      const command = { program, args, env: { GOMAXPROCS: '1' } }
      return { name, throughput: command, allocation: command }
    }
    return [variant('etcd-io/raft'), variant('etcd-io/raft, batched proposals', '--batched')]
  },
}

const raftRs: Implementation = {
  name: 'raft-rs',
  prepare: async (progress) => {
    const folder = join(buildCache, 'rust')
    const recipe = {
      source: 'bench/compare/rust',
      folder,
      ...rustToolchain,
      command: ['cargo', 'build', '--release', '--locked', '--color=never', '--target-dir', folder],
    } as const
    await compile(recipe, progress)
    const variant = (name: string, ...args: readonly string[]): Variant => ({
      name,
      throughput: { program: join(folder, 'release', `bench-peer${exe}`), args },
      allocation: { program: join(folder, 'release', `allocation${exe}`), args },
    })
    return [
      variant('raft-rs'),
      variant('raft-rs, batch_append', '--batch-append'),
      variant('raft-rs, batch + skip_bcast_commit', '--batch-append', '--skip-bcast-commit'),
    ]
  },
}

function coaty(scriptFolder: string): Implementation {
  return {
    name: 'coaty',
    prepare: async (progress) => {
      const folder = await installPackages('coaty', 'bench/compare/coaty', progress)
      const script = join(scriptFolder, 'coaty-process.mjs')
      return [
        nodeVariant('coaty', script, [folder]),
        nodeVariant('coaty, string payloads', script, [folder, '--strings']),
      ]
    },
  }
}

/** Describes a Node.js worker. Throughput is measured with the default V8 flags. */
function nodeVariant(name: string, script: string, flags: readonly string[]): Variant {
  const program = process.execPath
  return {
    name,
    throughput: { program, args: [script, ...flags] },
    allocation: { program, args: [...allocationFlags, script, ...flags] },
  }
}
