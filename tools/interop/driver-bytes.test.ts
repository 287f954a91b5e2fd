/**
 * The bytes of quorate's driver that programs in other languages read and write: docs/reference/interop.md, go/envelope.go and
 * rust/src/envelope.rs have them too, and change with them.
 */

import { MemStorage } from 'quorate'
import { describe, expect, test } from 'vitest'
import { decodeProposed, encodeProposals } from '../../src/node/batch-question.ts'
import { sealCommand, sealPresent } from '../../src/node/envelope.ts'
import { decodeAnswer } from '../../src/node/questions.ts'
import { Sessions } from '../../src/node/sessions.ts'
import { asAsync, Snapshots } from '../../src/node/snapshots.ts'

const bytes = (...parts: readonly (number | string)[]): Uint8Array =>
  Buffer.concat(parts.map((part) => (typeof part === 'number' ? Uint8Array.of(part) : Buffer.from(part))))
const long = 'x'.repeat(300)

test('an entry is a byte 0 and the command', () => {
  expect([...sealCommand(bytes('ab'), null)]).toEqual([...bytes(0, 'ab')])
})

test('an entry of the driver itself is a byte 4 and the members that have taken part', () => {
  expect([...sealPresent([1, 300])]).toEqual([...bytes(4, 1, 0xac, 0x02)])
})

test('a snapshot is a prefix, a header with what the driver remembers, and what the state machine has written', async () => {
  const snapshotOf = async (
    addresses: Map<number, string>,
    participants = new Set<number>(),
  ): Promise<Uint8Array> => {
    const machine = { snapshot: () => bytes('{}'), restore: () => {} }
    const snapshots = new Snapshots(
      { stateMachine: machine, snapshotStore: null },
      {
        storage: asAsync(new MemStorage()),
        sessions: new Sessions(),
        addresses,
        lastChange: { index: 300 },
        participants,
      },
    )
    return snapshots.data(1)
  }
  expect([...(await snapshotOf(new Map()))]).toEqual([
    ...bytes('qs', 1, 0, 0, 0, 6, 1, 0, 0, 1, 0xac, 0x02, '{}'),
  ])
  expect([...(await snapshotOf(new Map([[4, 'a:1']])))]).toEqual([
    ...bytes('qs', 1, 0, 0, 0, 11, 1, 0, 1, 4, 3, 'a:1', 1, 0xac, 0x02, '{}'),
  ])
  expect([...(await snapshotOf(new Map(), new Set([1, 300])))]).toEqual([
    ...bytes('qs', 1, 0, 0, 0, 9, 1, 0, 0, 1, 0xac, 0x02, 1, 0xac, 0x02, '{}'),
  ])
})

describe('a question to the leader', () => {
  test('is a byte 0 and entries, each with its length before it', () => {
    const question = encodeProposals([{ data: bytes(0, 'ab') }, { data: bytes(long) }])
    expect([...question]).toEqual([...bytes(0, 3, 0, 'ab', 0xac, 0x02, long)])
  })

  test('is answered with what came of each', () => {
    const answers = decodeProposed(
      bytes(0, 0xac, 0x02, 7, 1, '5', 3, 10, 'not-leader', 2, 'no', 2, 4, 3, 'why'),
      3,
    )
    expect(answers).toMatchObject([
      { outcome: { type: 'result', result: new TextEncoder().encode('5') }, index: 300, term: 7 },
      { code: 'ERR_REFUSED', reason: 'not-leader', leader: 2 },
      { code: 'ERR_OUTCOME_UNKNOWN' },
    ])
  })

  test('of another kind is refused as a whole', () => {
    const answer = bytes(3, 17, 'invalid-conf-change', 2, 'no', 0)
    expect(() => decodeAnswer(answer, 3)).toThrow(
      expect.objectContaining({ code: 'ERR_REFUSED', reason: 'invalid-conf-change', leader: null }),
    )
  })
})
