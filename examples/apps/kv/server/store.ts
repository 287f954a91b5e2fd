/** The replicated state. It lives in memory, and is rebuilt from the snapshot and the log on restart. */

import { createHash } from 'node:crypto'
import { CommandRejectedError } from 'quorate-raft/cluster'
import {
  type CommandContext,
  defineMachine,
  type MachineNode,
  map,
  type QueryContext,
  type Table,
  table,
} from 'quorate-raft/machines'
import { type Range, readRange } from './range.ts'

export const maxValueBytes = 1024 * 1024
/** Fits a key, a new value and an expected value, each in base64 or JSON. */
export const maxCommandBytes = 3 * maxValueBytes

/** Precondition of a write, evaluated when the command is applied. */
export type Condition =
  | { readonly type: 'none' | 'absent' | 'exists' }
  | { readonly type: 'version'; readonly version: number }
  | { readonly type: 'value'; readonly base64: string }

/**
 * A write that was rejected with `not-found` or `precondition-failed`. The details are the key's current
 * version.
 */
export type Rejection = CommandRejectedError<number | null>

interface Item {
  readonly base64: string
  /** The revision of the last write to the key. Versions are never reused, even after a delete. */
  readonly version: number
}

interface State {
  readonly items: Table<Item>
  /** Total size of all keys and values. */
  bytes: number
}

const definition = {
  state: (): State => ({ items: table(), bytes: 0 }),
  commands: {
    put({ state, revision }: CommandContext<State>, key: string, base64: string, condition: Condition) {
      const previous = check(state.items.get(key), condition)
      write(state, key, { base64, version: revision })
      return { version: revision, previous }
    },
    delete({ state }: CommandContext<State>, key: string, condition: Condition) {
      const deleted = check(state.items.get(key), condition)
      if (deleted === null) throw new CommandRejectedError('not-found', { details: null }) satisfies Rejection
      write(state, key, null)
      return { deleted }
    },
  },
  queries: {
    get: ({ state }: QueryContext<State>, key: string) => state.items.get(key),
    list: ({ state }: QueryContext<State>, range: Range) => readRange(state.items, range),
    size: ({ state }: QueryContext<State>) => ({ keys: state.items.size, bytes: state.bytes }),
    /** For comparing replicas. It blocks the node while it reads the whole store. */
    digest({ state }: QueryContext<State>) {
      const hash = createHash('sha256')
      for (const entry of state.items) hash.update(JSON.stringify(entry))
      return hash.digest('hex')
    },
  },
}

const version1 = defineMachine(definition)
const version2 = defineMachine({
  ...definition,
  commands: {
    ...definition.commands,
    deletePrefix({ state }, prefix: string) {
      const { size } = state.items
      for (const key of state.items.keys({ prefix })) write(state, key, null)
      return { count: size - state.items.size }
    },
  },
})

/** The HTTP address of each member, so that a client can discover the cluster from any one node. */
const addresses = map<string>()

type KvMachines = { store: typeof version1 | typeof version2; addresses: typeof addresses }
export type KvNode = MachineNode<KvMachines>

/**
 * @param version - 1 omits `deletePrefix`, like the release before that command, so that an upgrade can be
 * tried out
 */
export function createMachines(version = 2): KvMachines {
  return { store: version < 2 ? version1 : version2, addresses }
}

function write(state: State, key: string, item: Item | null): void {
  const bytesOf = (one?: Item | null): number =>
    one ? Buffer.byteLength(key) + Buffer.byteLength(one.base64, 'base64') : 0
  state.bytes += bytesOf(item) - bytesOf(state.items.get(key))
  if (item === null) state.items.delete(key)
  else state.items.set(key, item)
}

/** Returns the key's version, or `null` if it does not exist. */
function check(item: Item | undefined, condition: Condition): number | null {
  const version = item?.version ?? null
  if (meets(item, condition)) return version
  throw new CommandRejectedError('precondition-failed', { details: version }) satisfies Rejection
}

function meets(item: Item | undefined, condition: Condition): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'absent':
      return item === undefined
    case 'exists':
      return item !== undefined
    case 'version':
      return item?.version === condition.version
    case 'value':
      return item?.base64 === condition.base64
  }
}
