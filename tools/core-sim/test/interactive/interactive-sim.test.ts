import {
  type Action,
  type SimEvent,
  faultFreeConfig,
  type Recording,
  InteractiveSim,
  simulateRawNode,
  randomConfig,
} from '../../index.ts'
import { describe, expect, test } from 'vitest'

const second = 1_000_000

describe('InteractiveSim', () => {
  test('elects a leader and applies a submitted command on every node', () => {
    const { sim, events } = start({})
    sim.run(3 * second)
    expect(sim.act({ kind: 'submit', node: 'leader', key: 'x', value: '9' })).toBeNull()
    sim.run(4 * second)

    expect(ofType(events, 'traced').filter(({ event }) => event.type === 'leaderElected')).toHaveLength(1)
    expect(new Set(ofType(events, 'applied').map(({ node }) => node))).toEqual(new Set([1, 2, 3, 4, 5]))
    expect(ofType(events, 'responded').map(({ status }) => status)).toEqual(['done'])
    expect(sim.failure).toBeNull()
  })

  test('replays the same events regardless of how the run is split', () => {
    const one = start({})
    one.sim.run(2 * second)
    one.sim.act({ kind: 'partition', nodes: [1, 2] })
    one.sim.run(4 * second)
    one.sim.act({ kind: 'partition', nodes: [] })
    one.sim.run(6 * second)

    const two = start(one.sim.recording)
    for (let at = 0; at <= 6 * second; at += 37_777) two.sim.run(at)
    two.sim.run(6 * second)
    expect(two.sim.hash).toBe(one.sim.hash)
    const kinds = (events: readonly SimEvent[]): string[] => events.map(({ at, type }) => `${at} ${type}`)
    expect(kinds(two.events)).toEqual(kinds(one.events))
  })

  test('diverges from the unscripted run only at the scripted action', () => {
    const one = start({})
    one.sim.run(5 * second)
    const script = [{ at: 4 * second, action: { kind: 'crash', node: 'leader' } }] as const
    const two = start({ script })
    two.sim.run(4 * second - 1)
    const three = start({})
    three.sim.run(4 * second - 1)
    expect(two.sim.hash).toBe(three.sim.hash)
    two.sim.run(5 * second)
    expect(two.sim.hash).not.toBe(one.sim.hash)
  })

  test('replaces a crashed leader and keeps it down until restarted', () => {
    const { sim, events } = start({})
    sim.run(3 * second)
    sim.act({ kind: 'crash', node: 'leader' })
    sim.run(8 * second)
    const [old, next] = ofType(events, 'traced').filter(({ event }) => event.type === 'leaderElected')
    expect(next?.node).not.toBe(old?.node)
    expect(sim.act({ kind: 'restart', node: old?.node ?? 0 })).toBeNull()
    sim.run(9 * second)
    expect(ofType(events, 'started').at(-1)?.log.entries.length).toBeGreaterThan(0)
  })

  test('delays the messages of all nodes, also after a partition has ended', () => {
    const { sim, events } = start({})
    sim.act({ kind: 'delay', delay: 200_000 })
    sim.act({ kind: 'partition', nodes: [] })
    sim.run(2 * second)
    const delays = ofType(events, 'sent').map(({ at, arrival }) => arrival - at)
    expect(delays.length).toBeGreaterThan(4)
    expect(Math.min(...delays)).toBeGreaterThan(200_000)
  })

  test('ends with a violation when a rule is disabled', () => {
    const { sim, events } = start({ config: { ...faultFreeConfig(7), disabledRules: ['one-vote'] } })
    for (const node of [1, 2]) sim.act({ kind: 'campaign', node })
    sim.run(second)
    expect(sim.failure?.invariant).toBe('ElectionSafety')
    expect(events.at(-1)?.type).toBe('failed')
    expect(sim.act({ kind: 'crash', node: 1 })).toBe('the run is over')
  })

  test('adds a learner and replaces a voter through a joint configuration', () => {
    const { sim, events } = start({})
    sim.run(3 * second)
    const change = (changes: Extract<Action, { kind: 'change' }>['changes']): void => {
      expect(sim.act({ kind: 'change', changes, transition: 'auto' })).toBeNull()
      sim.run(sim.now + second)
    }
    change([{ type: 'AddLearnerNode', nodeId: 6 }])
    change([
      { type: 'AddNode', nodeId: 6 },
      { type: 'RemoveNode', nodeId: 1 },
    ])
    const seen = ofType(events, 'configured').map(({ confState }) => confState)
    expect(seen.some(({ votersOutgoing }) => votersOutgoing.length === 5)).toBe(true)
    expect(seen.at(-1)).toMatchObject({ voters: [2, 3, 4, 5, 6], learners: [], votersOutgoing: [] })
  })

  test.each<[string, Action]>([
    ['there is no node 9', { kind: 'crash', node: 9 }],
    ['node 1 is running', { kind: 'restart', node: 1 }],
    ['there is no leader', { kind: 'submit', node: 'leader', key: 'x', value: '1' }],
    ['node 2 is not paused', { kind: 'resume', node: 2 }],
  ])('returns the reason for rejecting an action: %s', (reason, action) => {
    expect(start({}).sim.act(action)).toBe(reason)
  })

  test('produces the same run as simulateRawNode() when checkRecovery is set', () => {
    const recovery = { bareQuorum: false, partialConfChanges: 0, toOneVoter: false }
    const config = { ...randomConfig(12), faultPhaseMs: 500, recovery }
    const { sim } = start({ config, checkRecovery: true })
    sim.run(Infinity)
    expect(sim.hash).toBe(simulateRawNode(config).hash)
    expect(sim.isFinished).toBe(true)
  })
})

function start(overrides: Partial<Recording>): { sim: InteractiveSim; events: SimEvent[] } {
  const events: SimEvent[] = []
  const defaults = { config: faultFreeConfig(7), excludedFaults: [], script: [], checkRecovery: false }
  return { sim: new InteractiveSim({ ...defaults, ...overrides }, (event) => events.push(event)), events }
}

function ofType<Type extends SimEvent['type']>(
  events: readonly SimEvent[],
  type: Type,
): Extract<SimEvent, { type: Type }>[] {
  return events.filter((event): event is Extract<SimEvent, { type: Type }> => event.type === type)
}
