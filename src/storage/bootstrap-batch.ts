import { assertValid } from '../base/errors.ts'
import { isObject } from '../base/validate.ts'
import { canonicalConfState, emptyConfState } from '../core/conf-state.ts'
import type { NodeId, Snapshot } from '../core/types.ts'
import type { WriteBatch } from './storage.ts'
import { validateStoredConfState } from './validate.ts'

/** The initial members of a cluster. There must be at least one voter. */
export interface InitialMembership {
  readonly voters: readonly NodeId[]
  readonly learners?: readonly NodeId[] | undefined
}

/**
 * Returns the first write for the empty storage of an initial cluster member. Every initial member must store
 * the same one.
 *
 * The batch holds the configuration as a snapshot at index 1. A node that is added later starts with an empty
 * storage, and receives the whole configuration with that snapshot. Its data is empty; you may replace that
 * with an initial state.
 *
 * Do not bootstrap a member again that has lost its storage. It has forgotten its votes, and needs a new ID.
 *
 * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `members` has no voter, an invalid id, or an id that occurs
 * twice
 * @example
 * ```ts
 * import { bootstrapBatch, RawNode, type Storage } from 'quorate-raft'
 *
 * declare const storage: Storage
 *
 * storage.append(bootstrapBatch({ voters: [1, 2, 3] })) // Once, when the cluster is created.
 * const raw = new RawNode({ id: 1, storage })
 * ```
 */
export function bootstrapBatch(members: InitialMembership): WriteBatch & { readonly snapshot: Snapshot } {
  assertValid(
    validateInitialMembership(members),
    'a valid initial membership',
    'List each node once, with an id >= 1',
    members,
  )
  const { voters, learners = [] } = members
  const confState = canonicalConfState({ ...emptyConfState, voters, learners })
  return {
    hardState: null,
    entries: [],
    snapshot: { index: 1, term: 1, confState, data: new Uint8Array() },
    mustSync: true,
  }
}

/** Returns a description of the problem, or `null` if `value` is valid. */
function validateInitialMembership(value: unknown): string | null {
  if (!isObject(value)) return 'it is not an object'
  const { voters, learners = [], ...others } = value as InitialMembership
  const [unknown] = Object.keys(others)
  if (unknown !== undefined) return `\`${unknown}\` is not a known field`
  return validateStoredConfState({ ...emptyConfState, voters, learners })
}
