/** What takes two bytes on the wire may take fifty in memory. So a message has only so many entries, whoever has sent it. */

import { describe, expect, test } from 'vitest'
import { CodecError, decodeMessage, encodeMessage, MessageCodec, messageSize } from 'quorate/codec'
import type { Entry } from 'quorate'
import { entry } from '../support/entries.ts'
import { message as messageOf } from '../support/messages.ts'
import { varint } from './varint.ts'

const most = 2 ** 20

function times(count: number, one: Entry): Entry[] {
  return Array.from({ length: count }, () => one)
}

/** A MsgApp with this, so many times, behind its type. */
function repeated(part: readonly number[], count: number): Uint8Array {
  return Buffer.concat([Buffer.of(0x08, 3), Buffer.alloc(part.length * count, Buffer.from(part))])
}

describe('a message with as many entries as there may be', () => {
  test('arrives', () => {
    const entries = times(most, entry(7, 2, ''))
    const arrived = decodeMessage(encodeMessage(messageOf('MsgApp', { entries })))
    expect(arrived.type === 'MsgApp' && arrived.entries.length).toBe(most)
  })
})

describe('a message with one entry more', () => {
  const proposals = times(most + 1, entry(7, 2, null))

  test.each([
    ['MsgApp', messageOf('MsgApp', { entries: proposals })],
    ['MsgProp', messageOf('MsgProp', { entries: proposals })],
  ])('is not even written: %s', (_, message) => {
    const codec = new MessageCodec({ dialect: 'raft-rs' })
    for (const write of [encodeMessage, messageSize, (m: typeof message) => codec.encode(m)])
      expect(() => write(message)).toThrow(/a message of at most 1048576 entries, got 1048577/)
  })

  test.each([
    ['without anything in them', [0x3a, 0]],
    ['as everybody writes them', [0x3a, 6, 0x10, 2, 0x18, 7, 0x22, 0]],
  ])('is refused by who reads it, with entries %s', (_, part) => {
    const read = (): unknown => decodeMessage(repeated(part, most + 1))
    expect(read).toThrow(CodecError)
    expect(read).toThrow(/Expected at most 1048576 entries at byte/)
  })
})

test('changes of the membership without anything in them are counted too, in whichever entry they are', () => {
  const half = Buffer.alloc(most + 2, Buffer.of(0x12, 0))
  const change = [0x08, 2, 0x22, ...varint(half.length)]
  const part = Buffer.concat([Buffer.of(0x3a, ...varint(change.length + half.length), ...change), half])
  expect(decodeMessage(Buffer.concat([Buffer.of(0x08, 3), part]))).toMatchObject({ type: 'MsgApp' })
  expect(() => decodeMessage(Buffer.concat([Buffer.of(0x08, 3), part, part]))).toThrow(
    /at most 1048576 changes of the membership/,
  )
})
