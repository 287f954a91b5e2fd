/** The Raft cores under comparison and how to build their workers. */

import { join } from 'node:path'
import { compile, exe, rustToolchain } from '../../tools/support/compile.ts'
import { buildCache, buildGoProgram, bundledScript } from '../build.ts'
import { logProgress } from '../report.ts'
import type { Variant } from './runner.ts'

export const coreLibraryNames: readonly string[] = ['quorate', 'etcd', 'raft-rs']

/**
 * Builds the workers of quorate, which is first because every ratio refers to it, and of the other selected
 * libraries.
 * @throws UnavailableError if a toolchain is missing or a download fails
 */
export async function buildVariants(names: readonly string[]): Promise<Variant[]> {
  return [
    quorate('quorate'),
    quorate('quorate, not coalesced', '--no-coalescing'),
    ...(names.includes('etcd') ? await buildEtcd() : []),
    ...(names.includes('raft-rs') ? await buildRaftRs() : []),
  ]
}

function quorate(name: string, ...args: readonly string[]): Variant {
  return { name, command: bundledScript('raw-node-process', [], args) }
}

async function buildEtcd(): Promise<Variant[]> {
  const program = await buildGoProgram('etcd-raft', 'bench/core/go')
  // GOMAXPROCS=1 keeps the garbage collector on the same core as the cluster.
  const variant = (name: string, ...args: readonly string[]): Variant => ({
    name,
    command: { program, args, env: { GOMAXPROCS: '1' } },
  })
  return [variant('etcd-io/raft'), variant('etcd-io/raft, batched proposals', '--batched')]
}

async function buildRaftRs(): Promise<Variant[]> {
  const folder = join(buildCache, 'rust')
  const recipe = {
    source: 'bench/core/rust',
    folder,
    ...rustToolchain,
    command: ['cargo', 'build', '--release', '--locked', '--color=never', '--target-dir', folder],
  } as const
  await compile(recipe, logProgress)
  const variant = (name: string, ...args: readonly string[]): Variant => ({
    name,
    command: { program: join(folder, 'release', `bench-peer${exe}`), args },
  })
  return [
    variant('raft-rs'),
    variant('raft-rs, batch_append', '--batch-append'),
    variant('raft-rs, batch + skip_bcast_commit', '--batch-append', '--skip-bcast-commit'),
  ]
}
