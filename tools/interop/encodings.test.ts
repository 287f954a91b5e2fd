/**
 * Pins the RaftNode encodings that other implementations read and write. When one changes, update docs/reference/interop.md,
 * go/envelope.go and rust/src/envelope.rs.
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

test('encodes a command entry as kind 0 followed by the command', () => {
  expect([...sealCommand(bytes('ab'), null)]).toEqual([...bytes(0, 'ab')])
})

test('encodes a seen-members entry as kind 4 followed by the node ids', () => {
  expect([...sealPresent([1, 300])]).toEqual([...bytes(4, 1, 0xac, 0x02)])
})

test('encodes a snapshot as magic bytes, a header and the state machine data', async () => {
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

describe('forwarded requests', () => {
  test('encodes proposals as kind 0 followed by length-prefixed entries', () => {
    const request = encodeProposals([{ data: bytes(0, 'ab') }, { data: bytes(long) }])
    expect([...request]).toEqual([...bytes(0, 3, 0, 'ab', 0xac, 0x02, long)])
  })

  test('decodes one outcome per proposal from a response', () => {
    const outcomes = decodeProposed(
      bytes(0, 0xac, 0x02, 7, 1, '5', 3, 10, 'not-leader', 2, 'no', 2, 4, 3, 'err'),
      3,
    )
    expect(outcomes).toMatchObject([
      { outcome: { type: 'result', result: new TextEncoder().encode('5') }, index: 300, term: 7 },
      { code: 'ERR_REFUSED', reason: 'not-leader', leader: 2 },
      { code: 'ERR_OUTCOME_UNKNOWN' },
    ])
  })

  test('decodes the rejection of a control request', () => {
    const response = bytes(3, 19, 'invalid-conf-change', 2, 'no', 0)
    expect(() => decodeAnswer(response, 3)).toThrow(
      expect.objectContaining({ code: 'ERR_REFUSED', reason: 'invalid-conf-change', leader: null }),
    )
  })
})
