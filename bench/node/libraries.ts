/** The libraries under comparison and the commands that start one of their nodes. */

import { buildGoProgram, bundledScript } from '../build.ts'
import type { Command } from '../worker.ts'
import type { NodeSettings } from './protocol.ts'

export interface Library {
  readonly name: string
  readonly command: Command
  readonly settings?: Omit<NodeSettings, 'name' | 'directory'>
  /** Whether a follower makes the requests. */
  readonly isOnFollower?: boolean
}

const node = bundledScript('quorate-process')

/** Other ways to use quorate. */
export const variants = {
  jsonBytes: { command: node, settings: { commands: 'json-bytes' } },
  objects: { command: node, settings: { commands: 'objects' } },
  keys: { command: node, settings: { commands: 'keyed' } },
  follower: { command: node, settings: { commands: 'objects' }, isOnFollower: true },
  heap: { command: node, settings: { liveObjects: 1_000_000 } },
} satisfies Record<string, Omit<Library, 'name'>>

/** quorate with its log in the `SqliteStorage` of examples/custom-storage. */
export const onSqlite: Library = { name: 'sqlite', command: node, settings: { isOnSqlite: true } }

const goLibraries = ['dragonboat', 'hashicorp']

export const libraryNames: readonly string[] = ['quorate', ...goLibraries, ...Object.keys(variants)]

/** @throws UnavailableError if a Go library is selected and Go is missing or the download fails */
export async function buildLibraries(names: readonly string[]): Promise<Library[]> {
  const libraries: Library[] = []
  let program: string | undefined
  for (const name of libraryNames.filter((known) => names.includes(known))) {
    if (name === 'quorate') libraries.push({ name, command: node })
    else if (goLibraries.includes(name)) {
      program ??= await buildGoProgram('raft-node', 'bench/node/go')
      libraries.push({ name, command: { program, args: [name] } })
    }
  }
  return libraries
}
