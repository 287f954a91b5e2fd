/**
 * Pins the RaftNode encodings that other implementations read and write. When one changes, update docs/reference/interop.md,
 * go/envelope.go and rust/src/envelope.rs.
 */

import type { Transport } from 'quorate'
import { describe, expect, test } from 'vitest'
import { ChunkReader, concatChunks } from '../../src/node/chunks.ts'
import { systemClock } from '../../src/node/clock.ts'
import { decodeEnvelope, encodeEnvelope, type Operation, setTimestamp } from '../../src/node/envelope.ts'
import { emptyMembership, planChange } from '../../src/node/membership.ts'
import { RpcClient } from '../../src/node/rpc.ts'
import { encodeHeader, readHeader } from '../../src/node/snapshot-format.ts'
import { SystemState } from '../../src/node/system-state.ts'
import { confState } from '../../test/support/entries.ts'

const bytes = (...parts: readonly (number | string)[]): Uint8Array =>
  Uint8Array.from(parts.flatMap((part) => (typeof part === 'number' ? part : Array.from(Buffer.from(part)))))

describe('entries', () => {
  const requestId = { session: 7, sequence: 9, acknowledged: 8 }
  const command = { type: 'command', requestId: null, idempotencyKey: null, command: bytes('ab') } as const

  test.each<[string, Operation, Uint8Array]>([
    ['a command', command, bytes(0, 'ab')],
    ['a session command', { ...command, requestId }, bytes(1, 7, 9, 8, 'ab')],
    ['opening a session', { type: 'openSession' }, bytes(2)],
    ['closing a session', { type: 'closeSession', session: 7 }, bytes(3, 7)],
    ['an admission', { type: 'admit', node: 4, storageId: 6 }, bytes(4, 4, 6)],
    ['a command with an idempotency key', { ...command, idempotencyKey: 'k' }, bytes(5, 1, 'k', 'ab')],
    ['a checksum request', { type: 'requestChecksums' }, bytes(6)],
    [
      'a checksum report',
      { type: 'reportChecksum', node: 4, index: 9, checksum: 'c' },
      bytes(7, 4, 9, 1, 'c'),
    ],
  ])('encodes %s after the timestamp and the tag of its proposer', (_, operation, expected) => {
    const data = encodeEnvelope({ incarnation: 300, proposal: 5, operation })
    setTimestamp(data, 0x01_02_03_04_05_06)
    expect(data).toEqual(bytes(1, 2, 3, 4, 5, 6, 0xac, 0x02, 5, ...expected))
  })

  test('decodes a command without a timestamp and a tag', () => {
    expect(decodeEnvelope(bytes(0, 0, 0, 0, 0, 0, 0, 0, 0, 'ab')).operation).toEqual(command)
  })

  test('encodes addresses and names in the context of a configuration change', () => {
    const [step] = planChange({ add: 4, as: 'learner', address: 'a:1', name: 'd' }, emptyMembership)
    expect(step?.change.context).toEqual(bytes('{"addresses":{"4":"a:1"},"names":{"4":"d"}}'))
  })
})

describe('snapshots', () => {
  test('encodes the magic bytes and a length-prefixed header of records', () => {
    const header = encodeHeader(Object.assign(new SystemState(), { index: 9, term: 2, timestamp: 5 }))
    const start = bytes('qs', 3, 0, 0, 0, header.length - 7, 7, 'applied', 3, 9, 2, 5, 10, 'membership')
    expect(header.subarray(0, start.length)).toEqual(start)
  })

  test('decodes an empty header', async () => {
    const data = new ChunkReader([bytes('qs', 3, 0, 0, 0, 0, '{}')])
    const snapshot = { index: 5, term: 2, confState: confState({ voters: [1, 2] }) }
    const state = await readHeader(snapshot, data, false)
    expect(state.membership.confState).toEqual(snapshot.confState)
    expect(await concatChunks(data.rest())).toEqual(bytes('{}'))
  })
})

describe('propose requests', () => {
  function propose(response: string, sent: Uint8Array[] = []): Promise<unknown> {
    const request: Transport['request'] = (_, body) => {
      sent.push(body)
      return Promise.resolve(bytes(response))
    }
    const client = new RpcClient({ request } as Transport, systemClock, { fingerprint: null })
    return client.request(3, { type: 'propose', term: 7 }, 1000, [bytes('ab'), bytes('c')])
  }

  test('sends a JSON header and length-prefixed entries, and receives the first index', async () => {
    const sent: Uint8Array[] = []
    expect(await propose('{"value":300}', sent)).toBe(300)
    const header = '{"type":"propose","term":7,"fingerprint":null}'
    expect(sent).toEqual([bytes(header.length, header, 2, 'ab', 1, 'c')])
  })

  test('decodes a refusal', async () => {
    await expect(propose('{"error":{"reason":"not-leader","message":"no"}}')).rejects.toMatchObject({
      code: 'ERR_REFUSED',
      reason: 'not-leader',
    })
  })
})
