/** Types and a loader for the internal RawNode of @coaty/consensus.raft. */

import { createRequire } from 'node:module'
import { join } from 'node:path'

/** coaty accepts any value as a payload and measures its size as JSON. */
export type Payload = string | Uint8Array

interface CoatyEntry {
  readonly index: number
  readonly data: Payload | null
}

interface CoatyMessage {
  readonly to: string
}

export interface CoatyReady {
  readonly hardState: { isEmptyHardState(): boolean }
  readonly entries: readonly CoatyEntry[]
  readonly committedEntries: readonly CoatyEntry[]
  readonly messages: readonly CoatyMessage[]
}

/** A Go-style error result: `null` on success. */
type Failure = Error | null

export interface CoatyStorage {
  ApplySnapshot(snapshot: object): Failure
  SetHardState(state: CoatyReady['hardState']): Failure
  Append(entries: CoatyReady['entries']): Failure
  FirstIndex(): readonly [number, Failure]
  CreateSnapshot(index: number, confState: object | null, data: null): readonly [object, Failure]
  Compact(index: number): Failure
}

export interface CoatyRawNode {
  readonly raft: { readonly lead: string }
  campaign(): Failure
  propose(data: Payload): Failure
  step(message: CoatyMessage): Failure
  hasReady(): boolean
  ready(): CoatyReady
  advance(ready: CoatyReady): void
}

export interface CoatyLibrary {
  readonly version: string
  newStorage(voters: readonly string[]): CoatyStorage
  newRawNode(config: object): CoatyRawNode
}

/** Loads the package installed in `folder`. */
export function loadCoaty(folder: string): CoatyLibrary {
  const require = createRequire(join(folder, 'package.json'))
  const name = '@coaty/consensus.raft'
  // Stub sqlite3: coaty imports it, but RawNode does not use it and it requires a native build.
  const database = require.resolve('sqlite3')
  require.cache[database] = { id: database, filename: database, loaded: true, exports: {} } as NodeJS.Module
  const { RawNode } = require(`${name}/ported/rawnode.js`) as {
    RawNode: { NewRawNode(config: object): CoatyRawNode }
  }
  const { RaftConfig } = require(`${name}/ported/raft.js`) as { RaftConfig: new (config: object) => object }
  const { MemoryStorage } = require(`${name}/ported/storage.js`) as {
    MemoryStorage: { NewMemoryStorage(): CoatyStorage }
  }
  const { discardLogger } = require(`${name}/ported/logger.js`) as { discardLogger: object }
  const { Snapshot, SnapshotMetadata, ConfState } = require(`${name}/ported/raftpb/raft.pb.js`) as Record<
    'Snapshot' | 'SnapshotMetadata' | 'ConfState',
    new (fields: object) => object
  >
  const { version } = require(`${name}/package.json`) as { version: string }
  return {
    version,
    newStorage: (voters) => {
      const storage = MemoryStorage.NewMemoryStorage()
      const confState = new ConfState({ voters: [...voters] })
      const metadata = new SnapshotMetadata({ confState, index: 1, term: 1 })
      throwIfError(storage.ApplySnapshot(new Snapshot({ metadata })))
      return storage
    },
    newRawNode: (config) => RawNode.NewRawNode(new RaftConfig({ ...config, logger: discardLogger })),
  }
}

export function throwIfError(failure: Failure): void {
  if (failure !== null) throw failure
}
