import { deflateRawSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { randomConfig, faultFreeConfig, type Recording } from 'quorate/sim'
import { readAddress } from '../session/address.ts'
import { deflate, inflate } from '../session/deflate.ts'
import { hashOf, packed, readLink } from '../session/link.ts'
import { keyOf, keyWord, valueOf, valueWord } from '../session/words.ts'

const recording: Recording = {
  setup: { ...faultFreeConfig(41), voters: 3 },
  without: [],
  script: [{ at: 5, action: { kind: 'crash', node: 'leader' } }],
  judged: false,
}
const linkOf = (value: unknown): string => hashOf(deflateRawSync(JSON.stringify(value)))

describe('a link', () => {
  test('says what it was made of', async () => {
    const hash = hashOf(await deflate(packed({ recording, at: 1234.7 })))
    expect(await readLink(hash, inflate)).toEqual({ recording, at: 1234 })
    expect(hash.length).toBeLessThan(200)
  })

  test('of a drawn setup holds what was shrunk and what was left out', async () => {
    const drawn = randomConfig(77)
    const shrunk = { ...drawn, voters: 2, faults: { ...drawn.faults, crash: 123 } }
    const failing = { setup: shrunk, without: ['drop-1a', 'crash-zz'], script: [], judged: true }
    const hash = hashOf(deflateRawSync(packed({ recording: failing, at: null })))
    expect(await readLink(hash, inflate)).toEqual({ recording: failing, at: null })
  })

  test.each<[string, string, RegExp]>([
    ['is no link', 'hello', /not a link to a run/],
    ['comes from the future', '2.abcd', /version 2; this page understands version 1/],
    ['is cut off', hashOf(deflateRawSync(packed({ recording, at: null }))).slice(0, 30), /damaged/],
    ['is noise', '1.____', /damaged/],
    ['is empty', '1.', /damaged/],
    ['is not JSON', hashOf(deflateRawSync('{')), /damaged/],
    ['unfolds to megabytes', hashOf(deflateRawSync(' '.repeat(5_000_000))), /damaged/],
    ['holds no run', linkOf(3), /no run/],
    ['has no seed', linkOf({ b: 'q' }), /no seed/],
    ['asks for a million nodes', linkOf({ s: 1, b: 'q', d: { voters: 1e6 } }), /setup.voters/],
    ['does what there is not', linkOf({ s: 1, b: 'q', a: [[1, { kind: 'melt' }]] }), /no action "melt"/],
    ['has a script that is none', linkOf({ s: 1, b: 'q', a: [1] }), /no time/],
    [
      'would reach into prototypes',
      linkOf({ s: 1, b: 'q', d: { __proto__: { voters: 1 }, constructor: 1, raft: 7 } }),
      /setup.raft/,
    ],
  ])('that %s is refused in words', async (_, hash, why) => {
    await expect(readLink(hash, inflate)).rejects.toThrow(why)
  })
})

test.each([
  ['', { kind: 'nothing' }],
  ['#seed=42', { kind: 'seed', seed: 42 }],
  ['#lesson=figure-8', { kind: 'lesson', name: 'figure-8' }],
  ['#live=127.0.0.1:8001,localhost:8002', { kind: 'live', hosts: ['127.0.0.1:8001', 'localhost:8002'] }],
  ['#live=http://127.0.0.1:8001/, ://', { kind: 'live', hosts: ['127.0.0.1:8001'] }],
])('the address %s', async (hash, asked) => {
  expect(await readAddress(hash)).toEqual(asked)
})

describe('words as numbers', () => {
  test.each(['a', 'x', 'zz', '0', '007', 'abcde'])('%s is a register, and comes back', (word) => {
    expect(keyWord(keyOf(word) as number)).toBe(word)
    expect((keyOf(word) as number) % 4).toBe(0)
  })
  test.each(['1', '0', '999999', 'zzzzzz', 'hello'])('%s is a value, and comes back', (word) => {
    expect(valueWord(valueOf(word) as number)).toBe(word)
    expect(valueOf(word)).toBeLessThan(2 ** 32)
  })
  test.each(['', 'toolong7', 'ü', 'a b', '-1'])('"%s" is neither', (word) => {
    expect([keyOf(word), valueOf(word)]).toEqual([null, null])
  })
})
