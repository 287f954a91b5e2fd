/** Opt-in invariant checks, kept separate from RawNode so that production bundles can omit them. */

import type { InvariantCheck } from './options.ts'
import { checkInvariants, observe } from './raft/invariants.ts'
import type { Raft } from './raft/state.ts'

/** The value for the `invariants` option. A violation throws an InvariantError and stops the node. */
export const invariants: InvariantCheck = (node) => {
  const raft = node as Raft
  let before = observe(raft)
  return () => {
    before = checkInvariants(raft, before)
  }
}
