import { deflateRawSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { faultFreeConfig, randomConfig, type Recording } from '../../../../tools/sim/core/index.ts'
import { readLink, runLink, serializeRun, toFragment } from '../../../../tools/sim/run-link.ts'
import { lessonLink, parseRoute } from '../session/link.ts'

const recording: Recording = {
  config: { ...faultFreeConfig(41), voters: 3, disabledRules: ['one-vote'] },
  excludedFaults: [],
  script: [{ at: 5, action: { kind: 'crash', node: 'leader' } }],
  checkRecovery: false,
}
const valid = { seed: 1, base: 'faultFree' }
const linkOf = (value: unknown): string => toFragment(deflateRawSync(JSON.stringify(value)))

describe('links', () => {
  test('round-trips a recording in a short link', async () => {
    const hash = (await runLink(recording, 1234.7)).slice(1)
    expect(await readLink(hash)).toEqual({ recording, at: 1234 })
    expect(hash.length).toBeLessThan(200)
  })

  test('round-trips a shrunk random config and its excluded faults', async () => {
    const random = randomConfig(77)
    const shrunk = { ...random, voters: 2, faults: { ...random.faults, crash: 123 } }
    const failing = {
      config: shrunk,
      excludedFaults: ['drop-1a', 'crash-zz'],
      script: [],
      checkRecovery: true,
    }
    const hash = toFragment(deflateRawSync(serializeRun({ recording: failing, at: null })))
    expect(await readLink(hash)).toEqual({ recording: failing, at: null })
  })

  test('creates no link that it would reject', async () => {
    const script = Array.from({ length: 10_001 }, () => recording.script).flat()
    await expect(runLink({ ...recording, script }, 0)).rejects.toThrow('too long for a link')
  })

  test.each<[string, string, RegExp]>([
    ['no version', 'hello', /not a link to a run/],
    ['a newer version', '2.abcd', /version 2; this page supports version 1/],
    [
      'a truncated payload',
      toFragment(deflateRawSync(serializeRun({ recording, at: null }))).slice(0, 30),
      /damaged/,
    ],
    ['a corrupt payload', '1.____', /damaged/],
    ['punctuation after it', `${linkOf(valid)}).`, /damaged/],
    ['an empty payload', '1.', /damaged/],
    ['malformed JSON', toFragment(deflateRawSync('{')), /damaged/],
    ['an oversized payload', linkOf({ ...valid, padding: ' '.repeat(5_000_000) }), /too long/],
    ['a non-object payload', linkOf(3), /no run/],
    ['no seed', linkOf({ base: 'faultFree' }), /no seed/],
    ['a million voters', linkOf({ ...valid, overrides: { voters: 1e6 } }), /config.voters/],
    ['an unknown action', linkOf({ ...valid, script: [[1, { kind: 'melt' }]] }), /action "melt"/],
    ['a malformed script', linkOf({ ...valid, script: [1] }), /valid time/],
    [
      'prototype keys and invalid Raft options',
      linkOf({ ...valid, overrides: { ['__proto__']: { voters: 1 }, constructor: 1, raft: 7 } }),
      /config.raft/,
    ],
  ])('rejects a link with %s', async (_, hash, expected) => {
    await expect(readLink(hash)).rejects.toThrow(expected)
  })
})

test.each([
  ['', { kind: 'lesson', name: 'introduction', step: 1 }],
  ['#play', { kind: 'own' }],
  ['#seed=42', { kind: 'seed', seed: 42 }],
  ['#lesson=figure-8', { kind: 'lesson', name: 'figure-8', step: 1 }],
  [lessonLink('figure-8', 4), { kind: 'lesson', name: 'figure-8', step: 4 }],
  ['#live=127.0.0.1:8001,localhost:8002', { kind: 'live', hosts: ['127.0.0.1:8001', 'localhost:8002'] }],
  ['#live=http://127.0.0.1:8001/, ://', { kind: 'live', hosts: ['127.0.0.1:8001'] }],
])('parses the fragment "%s"', async (hash, route) => {
  expect(await parseRoute(hash)).toEqual(route)
})
