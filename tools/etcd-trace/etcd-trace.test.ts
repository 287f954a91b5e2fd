import { describe, expect, test } from 'vitest'
import { randomConfig } from '../../src/sim/raw-node/config.ts'
import { recordEtcdTrace } from './etcd-trace.ts'

const seeds = [1, 2, 3, 4, 5, 6]
const names: ReadonlySet<unknown> = new Set([
  'InitState',
  'BecomeCandidate',
  'BecomeFollower',
  'BecomeLeader',
  'Commit',
  'Replicate',
  'ChangeConf',
  'ApplyConfChange',
  'Ready',
  'SendAppendEntriesRequest',
  'ReceiveAppendEntriesRequest',
  'SendAppendEntriesResponse',
  'ReceiveAppendEntriesResponse',
  'SendRequestVoteRequest',
  'ReceiveRequestVoteRequest',
  'SendRequestVoteResponse',
  'ReceiveRequestVoteResponse',
])

type Fields = Readonly<Record<string, unknown>>
const isId = (value: unknown): boolean => typeof value === 'string' && /^\d+$/.test(value)
const isUint = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0
const areIds = (value: unknown): boolean => Array.isArray(value) && value.every(isId)

function traceOf(seed: number, ms: number): readonly string[] {
  return recordEtcdTrace({ ...randomConfig(seed), voters: 3 }, ms)
}

function eventsOf(lines: readonly string[]): readonly Fields[] {
  return lines.map((line) => (JSON.parse(line) as { event: Fields }).event)
}

/** Returns the malformed part of an event, or null. */
function validateEvent(event: Fields): string | null {
  const { name, nid, state, role, log, conf, msg, prop, ...rest } = event
  const { term, vote, commit } = state as Fields
  if (Object.keys(rest).length > 0) return `unexpected fields: ${Object.keys(rest).join(' ')}`
  if (!names.has(name)) return 'name'
  if (!isId(nid) || !isId(vote) || !isUint(term) || !isUint(commit) || !isUint(log)) return 'state'
  if (!['StateFollower', 'StateCandidate', 'StateLeader'].includes(role as string)) return 'role'
  if (!Array.isArray(conf) || conf.length !== 2 || !conf.every(areIds)) return 'conf'
  if ((msg !== undefined) !== /^(Send|Receive)/.test(name as string)) return 'missing or unexpected msg'
  if ((prop !== undefined) !== (name === 'ChangeConf' || name === 'ApplyConfChange')) return 'prop'
  return msg === undefined ? null : validateMessage(msg as Fields)
}

function validateMessage(msg: Fields): string | null {
  const uintFields = ['term', 'entries', 'logTerm', 'index', 'commit', 'rejectHint']
  const invalidField = uintFields.find((field) => !isUint(msg[field]))
  if (invalidField !== undefined) return invalidField
  if (!['from', 'to', 'vote'].every((field) => isId(msg[field]))) return 'ids'
  const fields = ['type', 'from', 'to', 'vote', 'reject', ...uintFields].sort()
  return Object.keys(msg).sort().join() === fields.join() && typeof msg['reject'] === 'boolean'
    ? null
    : 'fields'
}

describe('an etcd trace', () => {
  test.each(seeds)('contains only well-formed TracingEvents (seed %i)', (seed) => {
    const results = eventsOf(traceOf(seed, 4_000)).map((event) => [validateEvent(event), event])
    expect(results.filter(([error]) => error !== null)).toEqual([])
  })

  test('is deterministic', () => {
    expect(traceOf(3, 3_000)).toEqual(traceOf(3, 3_000))
    expect(traceOf(3, 3_000)).not.toEqual(traceOf(4, 3_000))
  })

  test('keeps its order when sorted by timestamp as text, as validate.sh does', () => {
    const lines = traceOf(2, 3_000)
    const keys = lines.map((line) => line.split(':')[2] ?? '')
    expect(keys.toSorted()).toEqual(keys)
    expect(new Set(keys).size).toBe(keys.length)
    expect(lines.every((line) => line.includes('"tag":"trace"'))).toBe(true)
  })

  test('starts with an InitState event', () => {
    const [first] = eventsOf(traceOf(1, 1_000))
    expect(first).toMatchObject({
      name: 'InitState',
      nid: '1',
      state: { term: 0, vote: '0', commit: 1 },
      log: 1,
      conf: [['1', '2', '3'], []],
    })
  })

  test('has a send and a Ready before every receive', () => {
    for (const seed of seeds) {
      const inFlight = new Set<string>()
      const awaitingReady = new Map<string, string[]>()
      for (const { name, nid, msg } of eventsOf(traceOf(seed, 3_000)) as readonly {
        name: string
        nid: string
        msg?: { from: string }
      }[]) {
        if (name === 'Ready')
          for (const message of awaitingReady.get(nid)?.splice(0) ?? []) inFlight.add(message)
        else if (name.startsWith('Send'))
          awaitingReady.set(nid, [...(awaitingReady.get(nid) ?? []), JSON.stringify(msg)])
        else if (name.startsWith('Receive')) expect(inFlight, `seed ${seed}`).toContain(JSON.stringify(msg))
      }
    }
  })
})
