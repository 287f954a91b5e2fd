import { describe, expect, test } from 'vitest'
import {
  type Action,
  type SimEvent,
  faultFreeConfig,
  type Recording,
  InteractiveSim,
  simulateRawNode,
  randomConfig,
  type SwitchableRule,
  type Target,
} from '../../index.ts'

const second = 1_000_000

describe('InteractiveSim', () => {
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

  describe('switches a rule', () => {
    const switchTo = (isEnabled: boolean, rule: SwitchableRule): Action => ({ kind: 'rule', rule, isEnabled })

    test.each([
      [[false], 'ElectionSafety'],
      [[false, true], undefined],
    ])('of safety to %j during a run', (settings, invariant) => {
      const { sim } = start({})
      for (const isEnabled of settings) sim.act(switchTo(isEnabled, 'one-vote'))
      for (const node of [1, 2]) sim.act({ kind: 'campaign', node })
      sim.run(second)
      expect(sim.failure?.invariant).toBe(invariant)
    })

    test.each([true, false])('that makes a leader step down, with checkQuorum %s at first', (checkQuorum) => {
      const config = faultFreeConfig(7)
      const { sim, events } = start({ config: { ...config, raft: { ...config.raft, checkQuorum } } })
      const stepDowns = () => ofType(events, 'traced').filter(({ event }) => event.type === 'steppedDown')
      sim.run(2 * second)
      sim.act({ kind: 'partition', nodes: [4] })
      sim.act(switchTo(false, 'step-down'))
      sim.run(6 * second)
      expect(stepDowns()).toEqual([])

      sim.act(switchTo(true, 'step-down'))
      sim.run(8 * second)
      expect(stepDowns()).toMatchObject([{ node: 4 }])
      expect(sim.failure).toBeNull()
    })

    test('unless leases depend on it', () => {
      const config = faultFreeConfig(7)
      const { sim } = start({ config: { ...config, raft: { ...config.raft, readOnly: 'lease-based' } } })
      expect(sim.act(switchTo(false, 'step-down'))).toBe('lease-based reads require that a leader steps down')
    })
  })

  test.each<[string, Action]>([
    ['there is no node n9', { kind: 'crash', node: 9 }],
    ['n1 is running', { kind: 'restart', node: 1 }],
    ['there is no leader', { kind: 'submit', node: 'leader', key: 'x', value: '1' }],
    ['n2 is not paused', { kind: 'resume', node: 2 }],
  ])('returns the reason for rejecting an action: %s', (reason, action) => {
    expect(start({}).sim.act(action)).toBe(reason)
  })

  test('starts a new node only if the leader accepts its addition', () => {
    const { sim, events } = start({})
    sim.run(2 * second)
    const add = (nodeId: number): string | null =>
      sim.act({ kind: 'change', transition: 'auto', changes: [{ type: 'AddLearnerNode', nodeId }] })

    expect([add(6), add(7)]).toEqual([null, 'conf-change-in-progress'])
    expect(ofType(events, 'started').map(({ node }) => node)).toEqual([1, 2, 3, 4, 5, 6])
  })

  describe('refuses a command, but no read, while the leader drops proposals', () => {
    const submit: Action = { kind: 'submit', node: 'leader', key: 'x', value: '1' }
    const config = faultFreeConfig(7)

    test.each<[reason: string, cause: Action, effect: SimEvent['type']]>([
      ['transferring', { kind: 'transfer', to: 1 }, 'action'],
      [
        'removed',
        { kind: 'change', transition: 'auto', changes: [{ type: 'RemoveNode', nodeId: 4 }] },
        'configured',
      ],
      ['overloaded', submit, 'synced'],
    ])('%s', (reason, cause, effect) => {
      const { sim, events } = start({
        config: { ...config, raft: { ...config.raft, maxUncommittedSize: 50 } },
      })
      sim.run(2 * second)
      events.length = 0
      sim.act(cause)
      while (ofType(events, effect).length === 0 && sim.now < 3 * second) sim.run(sim.now + 1000)
      events.length = 0

      expect(sim.act(submit)).toBe(reason)
      expect(ofType(events, 'requested')).toEqual([])
      expect(sim.act({ kind: 'read', node: 'leader', key: 'x' })).toBeNull()
    })
  })

  describe('ends a request that its node never answers', () => {
    const write = (node: Target): Action => ({ kind: 'submit', node, key: 'x', value: '1' })
    const cutOff = (...nodes: number[]): Action => ({ kind: 'partition', nodes })
    const remove = (nodeId: number): Action => ({
      kind: 'change',
      transition: 'auto',
      changes: [{ type: 'RemoveNode', nodeId }],
    })
    const replaced = 'lost: a new leader has replaced its entry'

    // The leader is n4. A number is a pause in milliseconds.
    test.each<[string, (Action | number)[], string[]]>([
      [
        'a write and a read that a follower has forwarded into a partition',
        [cutOff(1), write(1), { kind: 'read', node: 1, key: 'x' }, 100, cutOff()],
        ['unknown: n1 has not responded within 2 s', 'unknown: n1 has not responded within 2 s'],
      ],
      [
        'a read that a leader loses in a crash',
        [cutOff(4), { kind: 'read', node: 4, key: 'x' }, 100, { kind: 'crash', node: 4 }],
        ['unknown: n4 is down'],
      ],
      [
        'a write that a paused node loses in a crash',
        [{ kind: 'pause', node: 4 }, write(4), 100, { kind: 'crash', node: 4 }],
        ['unknown: n4 has not responded within 2 s'],
      ],
      [
        'a write to a leader that is removed behind a partition',
        [cutOff(4), write(4), 3000, remove(4), 500, cutOff()],
        ['unknown: n4 is no longer a member'],
      ],
      [
        'the writes of an old leader that lie beyond the end of the new log',
        [cutOff(4), write(4), write(4), write(4), write(4), 5000, write('leader'), 500, cutOff()],
        ['done', replaced, replaced, replaced, replaced],
      ],
      [
        'but not a write that a follower has forwarded to a slow leader',
        [{ kind: 'delay', delay: 200_000 }, write(1)],
        ['done'],
      ],
    ])('%s', (_, steps, expected) => {
      const { sim, events } = start({})
      for (const step of [2000, ...steps, 5000]) {
        if (typeof step === 'number') sim.run(sim.now + 1000 * step)
        else expect(sim.act(step)).toBeNull()
      }

      const outcomes = ofType(events, 'responded').map(({ status, reason }) =>
        reason === undefined ? status : `${status}: ${reason}`,
      )
      expect(outcomes).toEqual(expected)
    })
  })

  test('completes the write to disk of a node that was paused in the middle of it', () => {
    const { sim, events } = start({})
    sim.run(2 * second)
    sim.act({ kind: 'submit', node: 'leader', key: 'x', value: '1' })
    sim.run(sim.now + 26_000)
    sim.act({ kind: 'pause', node: 'leader' })
    sim.run(sim.now + 100_000)
    sim.act({ kind: 'resume', node: 'leader' })
    sim.run(4 * second)

    expect(ofType(events, 'responded')).toMatchObject([{ status: 'done' }])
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
