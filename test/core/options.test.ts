import { MemStorage, OptionsError, type RaftOptions, seededRandom } from 'quorate-raft'
import { invariants } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'
import { allDeviations } from '../../src/core/deviations.ts'
import { resolveOptions } from '../../src/core/options.ts'

const storage = new MemStorage()
const required = { id: 1, storage } as const

/** Returns the error with which `options` are rejected. */
function errorFor(options: unknown): OptionsError {
  try {
    resolveOptions(options as RaftOptions)
  } catch (error) {
    expect(error).toBeInstanceOf(OptionsError)
    return error as OptionsError
  }
  throw new Error('Expected the options to be rejected')
}

describe('defaults', () => {
  test('omitted options get their documented defaults', () => {
    const { random, ...resolved } = resolveOptions(required)
    expect(resolved).toEqual({
      id: 1,
      storage,
      applied: null,
      electionTick: 10,
      heartbeatTick: 1,
      preVote: true,
      checkQuorum: true,
      readOnly: 'safe',
      maxSizePerMsg: 1024 * 1024,
      maxCommittedSizePerReady: 16 * 1024 * 1024,
      maxUncommittedSize: Infinity,
      maxInflightMsgs: 256,
      maxInflightBytes: Infinity,
      asyncStorageWrites: false,
      disableProposalForwarding: false,
      disableConfChangeValidation: false,
      stepDownOnRemoval: true,
      deviations: allDeviations,
      priority: 0,
      trace: null,
      invariants: null,
    })
    expect(random()).toBe(seededRandom(1)())
  })

  test('undefined counts as omitted', () => {
    const input = {
      ...required,
      electionTick: undefined,
      preVote: undefined,
      random: undefined,
      trace: undefined,
    }
    expect(resolveOptions(input)).toMatchObject({ electionTick: 10, preVote: true, trace: null })
  })

  test('each node gets a different random sequence', () => {
    const [one, two] = [1, 2].map((id) => resolveOptions({ id, storage }).random())
    expect(one).not.toBe(two)
  })
})

describe('explicit options', () => {
  test('are preserved and frozen', () => {
    const input = {
      ...required,
      applied: 3,
      electionTick: 20,
      heartbeatTick: 2,
      preVote: false,
      checkQuorum: true,
      readOnly: 'lease-based',
      maxSizePerMsg: 0,
      maxCommittedSizePerReady: 1,
      maxUncommittedSize: 1,
      maxInflightMsgs: 1,
      maxInflightBytes: 1,
      asyncStorageWrites: true,
      disableProposalForwarding: true,
      disableConfChangeValidation: true,
      stepDownOnRemoval: false,
      priority: -7,
      invariants,
    } as const
    const resolved = resolveOptions({ ...input, random: () => 0.5, trace: () => {} })

    expect(resolved).toMatchObject(input)
    expect(resolved.random()).toBe(0.5)
    expect(resolved.trace?.({} as never)).toBeUndefined()
    expect(Object.isFrozen(resolved)).toBe(true)
  })

  test.each([
    ['maxSizePerMsg', Infinity],
    ['maxCommittedSizePerReady', Infinity],
    ['maxInflightBytes', Infinity],
    ['priority', Number.MIN_SAFE_INTEGER],
    ['id', Number.MAX_SAFE_INTEGER],
    ['electionTick', 2],
    ['electionTick', 2 ** 31],
    ['applied', 0],
  ])('%s may be %s', (name, value) => {
    expect(resolveOptions({ ...required, [name]: value })).toMatchObject({ [name]: value })
  })
})

describe('null options', () => {
  const names = Object.keys(resolveOptions(required)).filter(
    (name) => !['id', 'storage', 'deviations'].includes(name),
  )
  test.each(names)('rejects null for %s', (name) => {
    const error = errorFor({ ...required, [name]: null })
    expect(error.option).toBe(name)
    expect(error.message).toMatch(/got null.*Omit it/)
  })
})

test.each([null, undefined, 5, 'text', () => 1])('rejects %o as storage', (invalid) => {
  expect(errorFor({ ...required, storage: invalid }).message).toMatch(
    /`storage` to be a storage, got .*MemStorage/,
  )
})

test('rejects an electionTick above 2^31', () => {
  expect(errorFor({ ...required, electionTick: 2 ** 31 + 1 }).message).toMatch(
    /at most 2147483648, got 2147483649/,
  )
})

test('integer option errors state the valid range', () => {
  const { message } = errorFor({ ...required, id: null })
  expect(message).toMatch(/`id` to be a safe integer >= 1, got null.*Give each node a unique ID/)
  expect(errorFor({ ...required, priority: 0.5 }).message).toMatch(/a safe integer, got 0.5.*Correct the/)
  expect(errorFor({ ...required, applied: 0.5 }).message).toMatch(/a safe integer >= 0, got 0.5.*Correct the/)
})

test('requires an id', () => {
  expect(errorFor({ storage }).message).toMatch(/`id` to be .* got undefined. Give each node a unique ID/)
})

describe('conflicting options', () => {
  test.each([
    [{ electionTick: 5, heartbeatTick: 5 }, 'electionTick', /greater than heartbeatTick \(5\), got 5/],
    [{ readOnly: 'lease-based', checkQuorum: false }, 'readOnly', /"safe" while checkQuorum is off/],
    [
      { maxSizePerMsg: 100, maxInflightBytes: 99 },
      'maxInflightBytes',
      /at least maxSizePerMsg \(100\), got 99/,
    ],
    [
      { maxSizePerMsg: Infinity, maxInflightBytes: 99 },
      'maxInflightBytes',
      /at least maxSizePerMsg \(Infinity\)/,
    ],
  ])('rejects %j', (options, option, message) => {
    const error = errorFor({ ...required, ...options })
    expect(error.option).toBe(option)
    expect(error.message).toMatch(message)
  })
})

test('rejects a misspelled option and lists the valid ones', () => {
  const error = errorFor({ ...required, electonTick: 5 })
  expect(error.option).toBe('electonTick')
  expect(error.message).toMatch(
    /^Unknown option `electonTick`, set to 5.* The valid options are .*electionTick/,
  )
  expect(error.value).toBe(5)
})

describe('the storage option', () => {
  const methods = [
    'hardState',
    'confState',
    'firstIndex',
    'lastIndex',
    'term',
    'entries',
    'snapshot',
  ] as const

  test.each(methods)('rejects a storage without %s()', (method) => {
    const partial = Object.assign(new MemStorage(), { [method]: undefined })
    expect(errorFor({ id: 1, storage: partial }).message).toMatch(new RegExp(`Implement ${method}\\(\\)`))
  })

  test('accepts any object with the required methods', () => {
    const custom = Object.fromEntries(methods.map((method) => [method, () => 0])) as unknown as MemStorage
    expect(resolveOptions({ id: 1, storage: custom }).storage).toBe(custom)
  })
})
