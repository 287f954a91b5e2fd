/** Checks of what is passed to a storage: a wrong argument is the caller's mistake, and changes nothing. */

import { emptyConfState } from '../core/conf-state.ts'
import { wrongArgument } from '../core/errors.ts'
import type { ConfState, NodeId } from '../core/types.ts'
import {
  validateConfState,
  validateEntries,
  hardStateFlaw,
  isObject,
  snapshotFlaw,
} from '../core/validity.ts'

/** The first members of a group. */
export interface InitialMembership {
  readonly voters: readonly NodeId[]
  readonly learners?: readonly NodeId[] | undefined
}

/** Can it be an index at all? */
export function checkIndex(name: string, index: unknown): void {
  if (Number.isInteger(index)) return
  throw wrongArgument(name, 'a whole number', 'Pass the index of a stored entry', index)
}

/** Can it be a limit on bytes? */
export function checkMaxSize(maxSize: unknown): void {
  if (typeof maxSize === 'number' && maxSize >= 0) return
  throw wrongArgument('maxSize', 'a number >= 0', 'Pass a number of bytes', maxSize)
}

/** What is wrong with the first members of a group, in words; null if they are proper ones. */
export function membersFlaw(value: unknown): string | null {
  if (!isObject(value)) return 'they are no object'
  const { voters, learners = [], ...others } = value as InitialMembership
  const [unknown] = Object.keys(others)
  if (unknown !== undefined) return `there is no \`${unknown}\``
  return membershipFlaw({ ...emptyConfState, voters, learners })
}

/** The same for a membership that is stored. Entries are committed by voters: there are some as of any of them. */
export function membershipFlaw(confState: ConfState): string | null {
  return validateConfState(confState) ?? (confState.voters.length === 0 ? 'there is no voter' : null)
}

/** What a getter or a proxy has thrown at. */
export const unreadable = 'it cannot be read'

/** What cannot be read, because a getter or a proxy throws, is wrong too. */
export function flawOf(look: () => string | null): string | null {
  try {
    return look()
  } catch {
    return unreadable
  }
}

/** What is wrong with the parts of a batch, in words; null if nothing is. That they fit to what is stored is looked at later. */
export function batchFlaw(hardState: unknown, entries: unknown, snapshot: unknown): string | null {
  const wrong = hardState === null ? null : hardStateFlaw(hardState)
  return wrong ?? (snapshot === null ? null : snapshotFlaw(snapshot)) ?? validateEntries(entries)
}
