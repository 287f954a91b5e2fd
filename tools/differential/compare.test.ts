import { describe, expect, it } from 'vitest'

import type { ReferenceResult, Abort, Coverage } from './reference.ts'
import { compare } from './compare.ts'
import { describeDivergence } from './report.ts'
import { command, type Script } from './script.ts'

const script: Script = {
  folder: 'interaction',
  steps: [command('one'), command('two', 'in'), command('three')],
}

function etcdResult(
  outputs: ReferenceResult['outputs'],
  abort: Abort | null = null,
  coverage: Coverage | null = null,
): ReferenceResult {
  return { outputs, abort, coverage }
}

/** Creates a handler that prints the command's name unless `outputs` overrides it. */
function fakeHandler(
  outputs: Readonly<Record<string, string>> = {},
): (testCase: { readonly command: string }) => string {
  return ({ command: name }) => outputs[name] ?? name
}

it('ignores log lines and trailing spaces', () => {
  const result = compare(script, etcdResult(['INFO x\none', 'two  ', 'three']), fakeHandler())
  expect(result.divergence).toBeNull()
  expect(result.agreed.map(({ text }) => text)).toEqual(['one', 'two', 'three'])
  expect(result.recorded).toBe('one\n----\nINFO x\none\n\ntwo\nin\n----\ntwo\n\nthree\n----\nthree\n')
})

it('reports the first divergence with a diff', () => {
  const result = compare(script, etcdResult(['one', 'a\nb', 'other']), fakeHandler({ two: 'a\nc' }))
  expect(result.divergence).toMatchObject({ expected: 'a\nb', actual: 'a\nc' })
  expect(result.agreed).toHaveLength(1)
  expect(describeDivergence(result).join('\n').split('\n')).toEqual([
    '    one',
    '    ----',
    '    one',
    '',
    '    two',
    '    in',
    '  ---- (-) etcd/raft, (+) quorate',
    '    a',
    '  - b',
    '  + c',
  ])
})

it('omits commands that the harness skipped', () => {
  const result = compare(script, etcdResult(['one', null, 'three']), fakeHandler())
  expect(result.divergence).toBeNull()
  expect(result.recorded).toBe('one\n----\none\n\nthree\n----\nthree\n')
})

describe('when etcd/raft stops early', () => {
  it('compares the preceding commands', () => {
    const abort: Abort = { kind: 'invalid', text: 'two' }
    expect(compare(script, etcdResult(['one'], abort), fakeHandler())).toMatchObject({
      divergence: null,
      abort,
      recorded: 'one\n----\none\n',
    })
    expect(compare(script, etcdResult(['other'], abort), fakeHandler()).divergence).toMatchObject({
      actual: 'one',
    })
  })

  it('accepts any output except an internal error where etcd/raft panics', () => {
    const abort: Abort = { kind: 'panic', text: 'no' }
    expect(compare(script, etcdResult(['one'], abort), fakeHandler()).divergence).toBeNull()
    const invariantFailure = compare(
      script,
      etcdResult(['one'], abort),
      fakeHandler({ two: 'ERR_INVARIANT: applied <= committed' }),
    )
    expect(invariantFailure.divergence).toMatchObject({ expected: '(panics: no)' })
    const thrown = compare(script, etcdResult(['one'], abort), fakeHandler({ two: 'TypeError: x\n    at y' }))
    expect(thrown.divergence).not.toBeNull()
  })

  it('requires a livelock where etcd/raft livelocks', () => {
    const abort: Abort = { kind: 'livelock', text: '' }
    expect(compare(script, etcdResult(['one'], abort), fakeHandler()).divergence).toMatchObject({
      expected: '(livelock)',
    })
    const bothLivelock = compare(
      script,
      etcdResult(['one'], abort),
      fakeHandler({ two: 'a\nthe cluster did not stabilize' }),
    )
    expect(bothLivelock.divergence).toBeNull()
  })
})

it('selects the handler by script kind', () => {
  const run = (folder: Script['folder'], text: string, output: string, input = ''): unknown =>
    compare({ folder, steps: [command(text, input)] }, etcdResult([output])).divergence
  expect(run('interaction', 'add-nodes 1', 'ok')).toBeNull()
  expect(run('quorum', 'vote cfg=(1) votes=(y)', 'VoteWon\n')).toBeNull()
  expect(run('confchange', 'simple', 'voters=(1)\n1: StateProbe match=0 next=1\n', 'v1')).toBeNull()
})

describe('invalid input', () => {
  const coverage: Coverage = {
    leaders: 0,
    committed: 0,
    confChanges: 0,
    joint: false,
    learners: false,
    snapshots: 0,
    secondLeaderAt: -1,
  }

  it.each([
    [0, 'two leaders in one term'],
    [2, null],
    [-1, null],
  ])(
    'attributes a divergence to a second leader only if that leader came first (secondLeaderAt %d)',
    (secondLeaderAt, reason) => {
      const result = compare(
        script,
        etcdResult(['one', 'x', 'three'], null, { ...coverage, secondLeaderAt }),
        fakeHandler(),
      )
      expect(result.invalidInput).toBe(reason)
    },
  )

  it('recognizes a write that the rafttest storage lost', () => {
    const error = "can't apply snapshot and entries at the same time"
    expect(compare(script, etcdResult([error, 'x']), fakeHandler({ one: error })).invalidInput).toMatch(
      /lost a write/,
    )
    expect(compare(script, etcdResult([error, 'x']), fakeHandler()).invalidInput).toBeNull()
  })

  it.each([
    ['r1', 'a configuration change that cannot be applied'],
    ['v2', null],
  ])('recognizes whether change %s is invalid for a single voter', (change, reason) => {
    const setup = ['log-level none', 'add-nodes 1 voters=(1) index=2', 'campaign 1', 'stabilize']
    const steps = [...setup.map((text) => command(text)), command('propose-conf-change 1', change)]
    const result = compare({ folder: 'interaction', steps }, etcdResult(['ok', 'ok', 'ok', 'ok', 'x']))
    expect(result.invalidInput).toBe(reason)
  })

  it('is not reported when the outputs agree', () => {
    const result = compare(
      script,
      etcdResult(['one', 'two', 'three'], null, { ...coverage, secondLeaderAt: 0 }),
      fakeHandler(),
    )
    expect(result.invalidInput).toBeNull()
  })
})
