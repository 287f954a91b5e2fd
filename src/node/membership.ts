/** Changes of the membership as people think of them, and the steps that each is made of (§6, thesis §4.2, thesis §4.3). */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { emptyConfState, isMember } from '../core/conf-state.ts'
import { assertValid } from '../core/errors.ts'
import type { ConfChangeV2, ConfChangeSingle, ConfState, NodeId } from '../core/types.ts'
import { validateConfState, isNodeId } from '../core/validate.ts'
import { RefusedError } from './errors.ts'

/** The argument of {@link RaftNode.changeMembership}. */
export type MembershipChange =
  /** Adds a member, by default as a voter. A voter joins as a learner and is promoted once it has caught up (thesis §4.2.1). */
  | {
      readonly add: NodeId
      readonly as?: 'voter' | 'learner' | undefined
      /** The member's transport address. For an existing member, this updates the address. */
      readonly address?: string | undefined
    }
  /** Promotes a learner to a voter once it has caught up. */
  | { readonly promote: NodeId }
  | { readonly remove: NodeId }
  /** Replaces the configuration through joint consensus (thesis §4.3). */
  | {
      readonly replace: {
        readonly voters: readonly NodeId[]
        readonly learners?: readonly NodeId[] | undefined
      }
      readonly addresses?: Readonly<Record<number, string>> | undefined
    }

/** One proposal of the steps of a change, and who has to have caught up before it. */
export interface Step {
  readonly proposal: ConfChangeV2
  readonly after: readonly NodeId[]
}

/**
 * The proposals that bring a change about, in order; none if there is nothing to change.
 * @param known - where the members are
 */
export function stepsOf(
  change: MembershipChange,
  now: ConfState,
  known: ReadonlyMap<NodeId, string>,
): readonly Step[] {
  if ('add' in change) return stepsToAdd(change, now, known)
  if ('promote' in change) {
    if (now.voters.includes(change.promote)) return []
    return [step([{ type: 'AddNode', nodeId: change.promote }], {}, [change.promote])]
  }
  if ('remove' in change) {
    return isMember(now, change.remove) ? [step([{ type: 'RemoveNode', nodeId: change.remove }])] : []
  }
  return stepsToReplace(change, now, known)
}

/** @throws UsageError if it names what is no node, or one twice */
export function checkChange(change: MembershipChange): void {
  const { add, promote, remove, replace } = ((change as MembershipChange | null) ?? {}) as Partial<
    Record<string, NodeId>
  > & {
    readonly replace?: Extract<MembershipChange, { replace: object }>['replace']
  }
  const { voters, learners = [] } = replace ?? { voters: [add ?? promote ?? (remove as NodeId)] }
  assertValid(
    validateConfState({ ...emptyConfState, voters, learners }),
    'a membership change',
    'Pass { add }, { promote }, { remove } or { replace }',
    change,
  )
}

function stepsToAdd(
  { add, as = 'voter', address }: Extract<MembershipChange, { add: NodeId }>,
  now: ConfState,
  known: ReadonlyMap<NodeId, string>,
): readonly Step[] {
  const addresses = address === undefined ? {} : { [add]: address }
  if (now.voters.includes(add)) {
    // Who repeats an old request does not mean to take a vote away.
    if (as !== 'voter')
      throw new RefusedError(
        'invalid-conf-change',
        `Node ${add} is already a voter and cannot be added as a learner`,
      )
    const isSame = address === undefined || known.get(add) === address
    return isSame ? [] : [step([{ type: 'UpdateNode', nodeId: add }], addresses)]
  }
  const join = step([{ type: 'AddLearnerNode', nodeId: add }], addresses)
  const steps = now.learners.includes(add) && address === undefined ? [] : [join]
  // Whatever else it says, it asks for no vote.
  return as === 'voter' ? [...steps, step([{ type: 'AddNode', nodeId: add }], {}, [add])] : steps
}

function stepsToReplace(
  { replace: { voters, learners = [] }, addresses = {} }: Extract<MembershipChange, { replace: object }>,
  now: ConfState,
  known: ReadonlyMap<NodeId, string>,
): readonly Step[] {
  const fresh = without(voters, [...now.voters, ...now.learners])
  const promoted = without(voters, now.voters)
  const joining = each('AddLearnerNode', fresh)
  const members = [...now.voters, ...now.learners, ...fresh]
  const changes: ConfChangeSingle[] = [
    ...each('AddNode', promoted),
    ...each('AddLearnerNode', without(learners, now.learners)),
    ...each('RemoveNode', without(members, [...voters, ...learners])),
    ...each(
      'UpdateNode',
      without(members, fresh).filter((id) => (addresses[id] ?? known.get(id)) !== known.get(id)),
    ),
  ]
  const steps = joining.length === 0 ? [] : [step(joining, addresses)]
  return changes.length === 0 ? steps : [...steps, step(changes, addresses, promoted)]
}

function without(ids: readonly NodeId[], others: readonly NodeId[]): readonly NodeId[] {
  return ids.filter((id) => !others.includes(id))
}

function each(type: ConfChangeSingle['type'], ids: readonly NodeId[]): readonly ConfChangeSingle[] {
  return ids.map((nodeId) => ({ type, nodeId }))
}

function step(
  changes: readonly ConfChangeSingle[],
  addresses: Readonly<Record<number, string>> = {},
  after: readonly NodeId[] = [],
): Step {
  const known = Object.keys(addresses).length > 0
  const context = known ? encodeText(JSON.stringify(addresses)) : null
  return { proposal: { version: 2, transition: 'auto', changes, context }, after }
}

/** The addresses that came with a change. What is no list of them is somebody else's: then there are none. */
export function addressesIn(context: Uint8Array | null): readonly (readonly [NodeId, string])[] {
  if (context === null) return []
  try {
    const list = Object.entries(JSON.parse(decodeText(context)) as Readonly<Record<string, string>>)
    const addresses = list.map(([name, address]) => [Number(name), address] as const)
    return addresses.every(([id, address]) => isNodeId(id) && typeof (address as unknown) === 'string')
      ? addresses
      : []
  } catch {
    return []
  }
}
