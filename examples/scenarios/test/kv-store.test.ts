import { describe, expect, test } from 'vitest'

import { encodeCommand } from '../command.ts'
import { KvStore } from '../kv-store.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

describe('KvStore', () => {
  test('applies put, increment and delete', () => {
    const store = new KvStore()
    expect(store.apply(encodeCommand({ op: 'put', key: 'b', value: 'x' }))).toEqual({ value: 'x' })
    expect(store.apply(encodeCommand({ op: 'increment', key: 'a', by: 2 }))).toEqual({ value: '2' })
    expect(store.apply(encodeCommand({ op: 'increment', key: 'a', by: 3 }))).toEqual({ value: '5' })
    expect(store.pairs()).toEqual([
      ['a', '5'],
      ['b', 'x'],
    ])
    expect(store.apply(encodeCommand({ op: 'delete', key: 'b' }))).toEqual({ value: null })
    expect(store.get('b')).toBeNull()
  })

  test('returns an error for an invalid command and keeps its data', () => {
    const store = new KvStore()
    store.apply(encodeCommand({ op: 'put', key: 'a', value: 'text' }))
    expect(store.apply(encodeCommand({ op: 'increment', key: 'a', by: 1 }))).toEqual({
      error: 'Cannot increment a: the result is not a safe integer',
    })
    expect(store.apply(bytes('nonsense'))).toEqual({
      error: 'Invalid command: malformed JSON',
    })
    expect(store.get('a')).toBe('text')
  })

  test('restores from a snapshot that is independent of insertion order', () => {
    const [forward, reversed] = [new KvStore(), new KvStore()]
    const puts = ['b', 'a', 'c'].map((key) => encodeCommand({ op: 'put', key, value: key }))
    for (const put of puts) forward.apply(put)
    for (const put of puts.toReversed()) reversed.apply(put)
    for (const store of [forward, reversed])
      for (const text of ['z', 'y']) store.apply(encodeCommand({ op: 'append', text }))
    expect(forward.snapshot()).toEqual(reversed.snapshot())
    const copy = new KvStore()
    copy.apply(encodeCommand({ op: 'put', key: 'old', value: 'gone' }))
    copy.restore(forward.snapshot())
    expect([copy.pairs(), copy.texts()]).toEqual([forward.pairs(), ['z', 'y']])
    copy.restore(new Uint8Array())
    expect([copy.pairs(), copy.texts()]).toEqual([[], []])
  })
})
