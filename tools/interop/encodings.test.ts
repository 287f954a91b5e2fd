/**
 * Pins the RaftNode encodings that other implementations read and write. When one changes, update docs/reference/interop.md,
 * go/envelope.go and rust/src/envelope.rs.
 */

import type { Transport } from 'quorate'
import { describe, expect, test } from 'vitest'
import { systemClock } from '../../src/node/clock.ts'
import { decodeEnvelope, encodeEnvelope, type Operation } from '../../src/node/envelope.ts'
import { emptyMembership } from '../../src/node/membership.ts'
import { RpcClient } from '../../src/node/rpc.ts'
import { Sessions } from '../../src/node/sessions.ts'
import { encodeHeader, readHeader } from '../../src/node/snapshot-format.ts'
import { confState } from '../../test/support/entries.ts'

const bytes = (...parts: readonly (number | string)[]): Uint8Array =>
  Uint8Array.from(parts.flatMap((part) => (typeof part === 'number' ? part : Array.from(Buffer.from(part)))))

describe('entries', () => {
  const requestId = { session: 7, sequence: 9, acknowledged: 8 }

  test.each<[string, Operation, Uint8Array]>([
    ['a command', { type: 'command', requestId: null, command: bytes('ab') }, bytes(0, 'ab')],
    ['a session command', { type: 'command', requestId, command: bytes('ab') }, bytes(1, 7, 9, 8, 'ab')],
    ['opening a session', { type: 'openSession' }, bytes(2)],
    ['closing a session', { type: 'closeSession', session: 7 }, bytes(3, 7)],
    ['an admission', { type: 'admit', node: 4, storageId: 6 }, bytes(4, 4, 6)],
  ])('encodes %s after the tag of its proposer', (_, operation, expected) => {
    expect(encodeEnvelope({ incarnation: 300, proposal: 5, operation })).toEqual(
      bytes(0xac, 0x02, 5, ...expected),
    )
  })

  test('decodes a command without a tag', () => {
    expect(decodeEnvelope(bytes(0, 0, 0, 'ab')).operation).toEqual({
      type: 'command',
      requestId: null,
      command: bytes('ab'),
    })
  })
})

describe('snapshots', () => {
  test('encodes the magic bytes and a length-prefixed header', () => {
    const membership = {
      ...emptyMembership,
      confIndex: 9,
      addresses: new Map([[4, 'a:1']]),
      removed: new Set([2]),
    }
    expect(encodeHeader({ membership, sessions: new Sessions() })).toEqual(
      bytes('qs', 2, 0, 0, 0, 11, 9, 1, 4, 3, 'a:1', 0, 1, 2, 0),
    )
  })

  test('decodes an empty header', async () => {
    const data = bytes('qs', 2, 0, 0, 0, 0, '{}')
    const snapshot = { index: 5, term: 2, confState: confState({ voters: [1, 2] }), data }
    const { state, rest } = await readHeader(snapshot, { next: () => Promise.resolve({ value: data }) })
    expect(state.membership.confState).toEqual(snapshot.confState)
    expect(rest).toEqual(bytes('{}'))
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
