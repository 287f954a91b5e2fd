/** Protobuf enums. Each array is indexed by the enum's number. */

import type { ConfChangeTransition, ConfChangeType, Entry } from '../core/types.ts'
import { encodeError } from './codec-error.ts'

/** raftpb.EntryType. */
export const entryTypes: readonly Entry['type'][] = ['EntryNormal', 'EntryConfChange', 'EntryConfChangeV2']

/** raftpb.ConfChangeTransition. */
export const transitions: readonly ConfChangeTransition[] = ['auto', 'implicit', 'explicit']

/** raftpb.ConfChangeType. */
export const changeTypes: readonly ConfChangeType[] = [
  'AddNode',
  'RemoveNode',
  'UpdateNode',
  'AddLearnerNode',
]

/** Returns the number of an enum value. `label` names the enum in the error for an unknown value. */
export function enumNumber<T extends string>(values: readonly T[], value: T, label: string): number {
  const number = values.indexOf(value)
  if (number < 0) throw encodeError(`${label} to be one of ${values.join(', ')}`, value)
  return number
}
