import { bootstrapBatch, type InitialMembership, MemStorage, RawNode } from 'quorate-raft'
import { expect, test } from 'vitest'

test.each([{ voters: [1] }, { voters: [2, 1], learners: [3] }, { voters: [1], learners: undefined }])(
  'a node whose storage has the batch for %o starts with that configuration',
  (members) => {
    const storage = new MemStorage()
    storage.append(bootstrapBatch(members))
    expect(new RawNode({ id: 1, storage }).status().confState).toMatchObject({
      voters: members.voters.toSorted((a, b) => a - b),
      learners: members.learners ?? [],
    })
  },
)

test.each([
  [null, /not an object/],
  ['1,2,3', /not an object/],
  [{}, /voters is not an array/],
  [{ voters: [] }, /there is no voter/],
  [{ voters: [1, 1] }, /contains a node twice/],
  [{ voters: [0] }, /invalid node ID/],
  [{ voters: [1], learners: [1] }, /both voter and learner/],
  [{ voters: [1], learner: [2] }, /`learner` is not a known field/],
])('rejects %o', (members, message) => {
  expect(() => bootstrapBatch(members as InitialMembership)).toThrow(message)
})
