import { OptionsError, type PeerMessage } from 'quorate-raft'
import { CodecError, decodeMessage, encodeMessage, MessageCodec } from 'quorate-raft/codec'
import { describe, expect, test } from 'vitest'
import { difference } from '../../src/testing/assert.ts'
import { everyMessage } from '../../src/testing/transport-suite/messages.ts'

const message: PeerMessage = { type: 'MsgTimeoutNow', from: 1, to: 2, term: 3 }

describe('cluster option', () => {
  const ordersCodec = new MessageCodec({ cluster: 'orders' })

  test('round-trips every message with the cluster name', () => {
    for (const m of everyMessage(2, 3, 4)) {
      expect(ordersCodec.decode(ordersCodec.encode(m))).toEqual(m)
    }
  })

  test.each(['order', 'orders!', 'Orders', 'örders'])('rejects a message from cluster %s', (cluster) => {
    const bytes = new MessageCodec({ cluster }).encode(message)
    expect(() => ordersCodec.decode(bytes)).toThrow(`got "${cluster}" (string)`)
    expect(() => ordersCodec.decode(bytes)).toThrow(CodecError)
  })

  test('accepts a message without a cluster name', () => {
    expect(ordersCodec.decode(encodeMessage(message))).toEqual(message)
  })

  test('ignores the cluster name if the option is not set', () => {
    expect(decodeMessage(ordersCodec.encode(message))).toEqual(message)
  })
})

describe('fingerprint', () => {
  const codec = new MessageCodec()

  test.each([0, 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 52 - 1])('round-trips %i', (fingerprint) => {
    const stamped = { ...message, fingerprint }
    expect(codec.decode(codec.encode(stamped))).toStrictEqual(stamped)
  })

  test('is fixed64 field 1007, and is absent when unset', () => {
    const plain = codec.encode(message)
    expect(codec.decode(plain)).toStrictEqual(message)
    expect(codec.encode({ ...message, fingerprint: 0x07_0605_0403_0201 })).toEqual(
      Uint8Array.of(...plain, 0xf9, 0x3e, 1, 2, 3, 4, 5, 6, 7, 0),
    )
  })

  test.each([-1, 0.5, 2 ** 53, NaN])('refuses to encode %d', (fingerprint) => {
    expect(() => codec.encode({ ...message, fingerprint })).toThrow(CodecError)
  })

  test.each([
    ['a truncated value', [0xf9, 0x3e, 1, 2, 3]],
    ['an unsafe integer', [0xf9, 0x3e, 0, 0, 0, 0, 0, 0, 0x20, 0]],
    ['the wrong wire type', [0xf8, 0x3e, 1]],
  ])('refuses to decode %s', (_, field) => {
    expect(() => codec.decode(Uint8Array.of(...codec.encode(message), ...field))).toThrow(CodecError)
  })
})

test('encodeParts shares large payloads, and the concatenation decodes to the same message', () => {
  const entries = [5000, 1, 0, 4096, 300].map(
    (size, i) =>
      ({ type: 'EntryNormal', term: 200, index: i + 1, data: new Uint8Array(size).fill(i) }) as const,
  )
  const append = { ...everyMessage(1, 2, 1).find((each) => each.type === 'MsgApp')!, entries }
  const parts = new MessageCodec().encodeParts(append)
  expect(entries.map(({ data }) => parts.includes(data))).toEqual([true, false, false, true, false])
  expect(decodeMessage(Buffer.concat(parts))).toEqual(append)
})

describe('buffer pooling', () => {
  const withPayload = (i: number): PeerMessage => ({
    type: 'MsgProp',
    from: 1,
    to: 2,
    // The sizes cover both pooled and unpooled buffers.
    entries: [{ type: 'EntryNormal', data: new Uint8Array((i * 397) % 12_000).fill(i) }],
  })

  test('never overwrites an earlier result, even after a failed encode', () => {
    const codec = new MessageCodec()
    const encoded = Array.from({ length: 100 }, (__, i) => {
      expect(() => codec.encode({ ...message, term: -1 })).toThrow(CodecError)
      return codec.encode(withPayload(i))
    })
    for (const [i, bytes] of encoded.entries())
      expect(difference(codec.decode(bytes), withPayload(i))).toBeNull()
  })

  test('retains at most one 64 KiB slab per result', () => {
    const codec = new MessageCodec()
    for (let i = 0; i < 100; i++)
      expect(codec.encode(withPayload(i)).buffer.byteLength).toBeLessThanOrEqual(64 * 1024)
  })
})

test.each([
  [{ cluster: '' }, 'cluster'],
  [{ cluster: 7 }, 'cluster'],
])('rejects the options %o', (options, option) => {
  expect(() => new MessageCodec(options as never)).toThrow(OptionsError)
  expect(() => new MessageCodec(options as never)).toThrow(`\`${option}\``)
})
