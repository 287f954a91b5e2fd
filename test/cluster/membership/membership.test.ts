import type { ConfChangeV2 } from 'quorate-raft'
import type { MembershipChange } from 'quorate-raft/cluster'
import { expect, test } from 'vitest'
import { planChange } from '../../../src/cluster/operations/membership-plan.ts'
import { isRequestedChange, validateChange } from '../../../src/cluster/state/membership-change.ts'
import {
  applyAdmission,
  applyConfChange,
  initialMembership,
  type Membership,
} from '../../../src/cluster/state/membership.ts'

const initial = initialMembership([1, 2].map((id) => ({ id, address: `host${id}` })))

function apply(membership: Membership, change: ConfChangeV2 | null, index = 5): Membership {
  return applyConfChange(membership, { type: 'EntryConfChangeV2', index, term: 1, change })
}

function changeOf(type: 'AddLearnerNode' | 'RemoveNode', nodeId: number, context = ''): ConfChangeV2 {
  return { version: 2, transition: 'auto', changes: [{ type, nodeId }], context: Buffer.from(context) }
}

test.each<[MembershipChange<number>, string[]]>([
  [{ add: 3 }, ['AddLearnerNode 3', 'AddNode 3']],
  [{ add: 3, as: 'learner' }, ['AddLearnerNode 3']],
  [{ add: 2, address: 'host2' }, []],
  [{ update: 2, address: 'host2' }, []],
  [{ update: 2, address: 'moved' }, ['UpdateNode 2']],
  [{ promote: 2 }, []],
  [{ remove: 9 }, []],
  [{ replace: { voters: [2, 1] } }, []],
  [{ replace: { voters: [1, 2] }, addresses: { 1: 'host1', 2: 'moved' } }, ['UpdateNode 2']],
  [
    { replace: { voters: [3], learners: [2] } },
    ['AddLearnerNode 3', 'AddNode 3,AddLearnerNode 2,RemoveNode 1'],
  ],
])('plans %j as %j', (change, expected) => {
  const steps = planChange(change, initial).map((step) =>
    step.change.changes.map(({ type, nodeId }) => `${type} ${nodeId}`),
  )
  expect(steps.map((changes) => changes.join())).toEqual(expected)
})

test.each<[unknown, string]>([
  [null, 'not an object'],
  [{}, 'none of'],
  [{ revoke: 'a' }, 'none of'],
  [{ add: 1, remove: 2 }, '`remove` is not allowed'],
  [{ add: '1' }, '`add` is not a node id'],
  [{ add: 1, as: 'witness' }, '`as`'],
  [{ add: 1, address: 80 }, '`address`'],
  [{ replace: [1] }, '`replace'],
  [{ replace: { voters: [1], learner: [2] } }, '`replace.learner` is unknown'],
  [{ replace: { voters: [1], learners: [1] } }, 'learner'],
  [{ replace: { voters: [1] }, addresses: { one: 'a' } }, '`addresses`'],
])('rejects the change %j', (change, problem) => {
  expect(validateChange(change)).toContain(problem)
})

test.each([
  [{ revoke: 'a' }, true],
  [{ revoke: 1 }, false],
  [{ revoke: 'a', remove: 1 }, false],
  [{ remove: 1 }, true],
  [{ remove: 'a' }, false],
])('a peer may request the change %j: %s', (change, isValid) => {
  expect(isRequestedChange(change)).toBe(isValid)
})

test.each(['not JSON', '[1]', '{"3":4}', '{"9":"a stranger"}'])(
  'ignores the context %s of a change',
  (context) => {
    expect(apply(initial, changeOf('AddLearnerNode', 3, context)).addresses).toEqual(initial.addresses)
  },
)

test('an outgoing voter is removed when the joint configuration ends, which keeps confIndex', () => {
  const joint = apply(initial, { ...changeOf('RemoveNode', 2), transition: 'explicit' })
  expect(joint).toMatchObject({ confIndex: 5, removed: new Set() })
  expect(apply(joint, null, 6)).toMatchObject({ confIndex: 5, removed: new Set([2]) })
})

test('beyond 1,000 evicted members, the oldest is removed for good', () => {
  const evicted = new Map(Array.from({ length: 1000 }, (_, i) => [10 + i, `former-${i}`]))
  const before = { ...initial, evicted, names: new Map([[2, 'b']]) }
  const after = apply(before, changeOf('RemoveNode', 2, '{"evicted":[2]}'))
  expect([after.evicted.size, after.evicted.get(2), after.removed]).toEqual([1000, 'b', new Set([10])])
})

test('only the first admission of a member counts', () => {
  const admitted = applyAdmission(applyAdmission(applyAdmission(initial, 2, 10), 2, 11), 9, 12)
  expect(admitted.storageIds).toEqual(new Map([[2, 10]]))
})
