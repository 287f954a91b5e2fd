import { describe, expect, test } from 'vitest'
import {
  type Action,
  type Fact,
  faultFreeConfig,
  type Recording,
  Session,
  simulate,
  randomConfig,
} from 'quorate/sim'

const second = 1_000_000

describe('a session', () => {
  test('elects, takes a command, and tells each node of it', () => {
    const { session, facts } = begin({})
    session.run(3 * second)
    expect(session.act({ kind: 'submit', node: 'leader', key: 4, value: 9 })).toBeNull()
    session.run(4 * second)

    expect(of(facts, 'traced').filter(({ event }) => event.type === 'leaderElected')).toHaveLength(1)
    expect(new Set(of(facts, 'applied').map(({ node }) => node))).toEqual(new Set([1, 2, 3, 4, 5]))
    expect(of(facts, 'answered').map(({ reply }) => reply.is)).toEqual(['done'])
    expect(session.failure).toBeNull()
  })

  test('gives the same facts again, whatever the pieces in which it is run', () => {
    const one = begin({})
    one.session.run(2 * second)
    one.session.act({ kind: 'partition', groups: [[1, 2]] })
    one.session.run(4 * second)
    one.session.act({ kind: 'heal' })
    one.session.run(6 * second)

    const two = begin(one.session.recording)
    for (let at = 0; at <= 6 * second; at += 37_777) two.session.run(at)
    two.session.run(6 * second)
    expect(two.session.hash).toBe(one.session.hash)
    const kinds = (facts: readonly Fact[]): string[] => facts.map(({ at, what }) => `${at} ${what}`)
    expect(kinds(two.facts)).toEqual(kinds(one.facts))
  })

  test('an action in the past is another run from there on, and the same one before', () => {
    const one = begin({})
    one.session.run(5 * second)
    const script = [{ at: 4 * second, action: { kind: 'crash', node: 'leader' } }] as const
    const two = begin({ script })
    two.session.run(4 * second - 1)
    const three = begin({})
    three.session.run(4 * second - 1)
    expect(two.session.hash).toBe(three.session.hash)
    two.session.run(5 * second)
    expect(two.session.hash).not.toBe(one.session.hash)
  })

  test('a leader that crashes stays down until it is started, and another is elected', () => {
    const { session, facts } = begin({})
    session.run(3 * second)
    session.act({ kind: 'crash', node: 'leader' })
    session.run(8 * second)
    const [old, next] = of(facts, 'traced').filter(({ event }) => event.type === 'leaderElected')
    expect(next?.node).not.toBe(old?.node)
    expect(session.act({ kind: 'restart', node: old?.node ?? 0 })).toBeNull()
    session.run(9 * second)
    expect(of(facts, 'started').at(-1)?.log.entries.length).toBeGreaterThan(0)
  })

  test('a message on its way can be delayed, repeated and dropped', () => {
    const { session, facts } = begin({})
    const flying = (): number => {
      const gone = new Set(facts.map((fact) => ('id' in fact && fact.what !== 'left' ? fact.id : null)))
      return of(facts, 'left').find(({ id }) => !gone.has(id))?.id ?? 0
    }
    while (flying() === 0) session.run(session.now + 1000)
    const [id, arrived] = [flying(), (of_: number) => of(facts, 'arrived').some((fact) => fact.id === of_)]
    session.act({ kind: 'message', id, what: 'delay', by: second })
    session.act({ kind: 'message', id, what: 'repeat', by: 1000 })
    session.run(session.now + second / 2)
    expect(arrived(id)).toBe(false)
    session.run(session.now + second)
    expect(arrived(id)).toBe(true)
    while (flying() === 0) session.run(session.now + 1000)
    const other = flying()
    session.act({ kind: 'message', id: other, what: 'drop', by: 0 })
    session.run(session.now + second)
    expect(arrived(other)).toBe(false)
  })

  test('a disk that lies breaks an invariant, which is the end of it', () => {
    const { session, facts } = begin({})
    session.run(3 * second)
    for (const node of [1, 2, 3, 4, 5]) session.act({ kind: 'disk', node, trick: 'lie', for: 0 })
    session.act({ kind: 'submit', node: 'leader', key: 4, value: 1 })
    session.run(9 * second)
    expect(session.failure?.invariant).toBe('I8')
    expect(session.isOver).toBe(true)
    expect(facts.at(-1)?.what).toBe('failed')
    expect(session.act({ kind: 'heal' })).toBe('the run is over')
  })

  test('members come, are promoted through a joint configuration, and go', () => {
    const { session, facts } = begin({})
    session.run(3 * second)
    const change = (changes: Extract<Action, { kind: 'change' }>['changes']): void => {
      expect(session.act({ kind: 'change', changes, transition: 'auto' })).toBeNull()
      session.run(session.now + second)
    }
    change([{ type: 'AddLearnerNode', nodeId: 6 }])
    change([
      { type: 'AddNode', nodeId: 6 },
      { type: 'RemoveNode', nodeId: 1 },
    ])
    const seen = of(facts, 'configured').map(({ confState }) => confState)
    expect(seen.some(({ votersOutgoing }) => votersOutgoing.length === 5)).toBe(true)
    expect(seen.at(-1)).toMatchObject({ voters: [2, 3, 4, 5, 6], learners: [], votersOutgoing: [] })
  })

  test.each<[string, Action]>([
    ['there is no node 9', { kind: 'crash', node: 9 }],
    ['node 1 is running', { kind: 'restart', node: 1 }],
    ['nobody leads', { kind: 'submit', node: 'leader', key: 0, value: 1 }],
    ['message 99 is not on its way', { kind: 'message', id: 99, what: 'drop', by: 0 }],
    ['node 2 is not paused', { kind: 'resume', node: 2 }],
  ])('says why something cannot be done: %s', (why, action) => {
    expect(begin({}).session.act(action)).toBe(why)
  })

  test('a judged one is the run that simulate makes', () => {
    const peace = { bareQuorum: false, hearsays: 0, toOneVoter: false }
    const setup = { ...randomConfig(12), faultyMs: 500, recovery: peace }
    const { session } = begin({ setup, judged: true })
    session.run(Infinity)
    expect(session.hash).toBe(simulate(setup).hash)
    expect(session.isOver).toBe(true)
  })
})

function begin(part: Partial<Recording>): { session: Session; facts: Fact[] } {
  const facts: Fact[] = []
  const usual = { setup: faultFreeConfig(7), without: [], script: [], judged: false }
  return { session: new Session({ ...usual, ...part }, (fact) => facts.push(fact)), facts }
}

function of<What extends Fact['what']>(facts: readonly Fact[], what: What): Extract<Fact, { what: What }>[] {
  return facts.filter((fact): fact is Extract<Fact, { what: What }> => fact.what === what)
}
