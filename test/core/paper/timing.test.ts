/**
 * The timing requirement of §5.6, measured in ticks: broadcast time << election timeout << mean time between
 * failures.
 */

import { MemStorage, OptionsError, RawNode, seededRandom } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

/** Returns the number of elections won in 300 ticks when each message takes `delay` ticks. */
function electionsWithMessageDelay(delay: number): number {
  const c = new Cluster({ electionTick: 10, perNode: (id) => ({ random: () => (id - 1) / 3 }) })
  const deliveries: { at: number; count: number }[] = []
  for (let tick = 0; tick < 300; tick++) {
    for (const id of [1, 2, 3]) {
      c.tick(id)
      while (c.process(id));
    }
    deliveries.push({
      at: tick + delay,
      count: c.inFlight.length - deliveries.reduce((sum, { count }) => sum + count, 0),
    })
    while ((deliveries[0]?.at ?? Infinity) <= tick) {
      const arriving = new Set(c.inFlight.slice(0, deliveries.shift()?.count))
      c.deliver((m) => arriving.has(m))
    }
  }
  const events = [1, 2, 3].flatMap((id) => c.trace(id))
  return events.filter((event) => event.type === 'leaderElected').length
}

test('the leader is stable when the message delay is far below the election timeout (§5.6)', () => {
  expect(electionsWithMessageDelay(0)).toBe(1)
  expect(electionsWithMessageDelay(2)).toBe(1)
})

test('there is no stable leader when the message delay exceeds the election timeout (§5.6)', () => {
  expect(electionsWithMessageDelay(25)).not.toBe(1)
})

test('electionTick must be greater than heartbeatTick (§5.6)', () => {
  const storage = MemStorage.bootstrap({ voters: [1] })

  expect(() => new RawNode({ id: 1, storage, electionTick: 3, heartbeatTick: 3 })).toThrow(OptionsError)
  expect(() => new RawNode({ id: 1, storage, electionTick: 4, heartbeatTick: 3 })).not.toThrow()
})

const servers = [1, 2, 3, 4, 5]
const electionTick = 10
const seededOptions = (seed: number) => (id: number) => ({ random: seededRandom(seed * 10 + id) })

const leaders = (c: Cluster, up: readonly number[]) => up.filter((id) => c.role(id) === 'leader')

test('safety does not depend on clock rates or message delays (thesis §3.9)', () => {
  let [elections, applied] = [0, 0]
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed)
    const c = new Cluster({ voters: 5, electionTick: 6, perNode: seededOptions(seed) })
    const rates = servers.map(() => Math.ceil(random() * 4))
    for (let i = 0; i < 300; i++) {
      const id = 1 + Math.floor(random() * 5)
      c.tick(id, rates[id - 1])
      c.propose(id, `${i}`)
      for (const other of servers) if (random() < 0.7) c.process(other)
      c.deliver(() => random() < 0.5)
    }
    const elected = servers.flatMap((id) => c.trace(id)).filter(({ type }) => type === 'leaderElected')
    const terms = elected.map(({ term }) => term)
    expect(new Set(terms).size).toBe(terms.length)
    const longest = servers.map(c.applied).reduce((a, b) => (b.length > a.length ? b : a))
    for (const id of servers) expect(c.applied(id)).toEqual(longest.slice(0, c.applied(id).length))
    applied += longest.length
    elections += terms.length
  }
  expect(elections).toBeGreaterThan(40)
  expect(applied).toBeGreaterThan(100)
})

test('when the leader crashes the cluster is unavailable for roughly an election timeout (thesis §3.9)', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const c = new Cluster({ voters: 5, electionTick, perNode: seededOptions(seed) })
    c.elect(1)
    const up = servers.slice(1)
    c.crash(1)

    let ticks = 0
    for (; leaders(c, up).length === 0; ticks++) c.run(1)

    expect(ticks).toBeGreaterThanOrEqual(electionTick)
    // Allow a second election in case of a split vote.
    expect(ticks).toBeLessThan(4 * electionTick)
  }
})

test.each([
  { crashInterval: 8, share: 'none', atLeast: 0, atMost: 0 },
  { crashInterval: 25, share: 'some', atLeast: 0.2, atMost: 0.8 },
  { crashInterval: 400, share: 'nearly all', atLeast: 0.95, atMost: 1 },
])(
  'with $crashInterval ticks between cluster-wide crashes, there is a leader $share of the time (thesis §3.9)',
  ({ crashInterval, atLeast, atMost }) => {
    const c = new Cluster({ voters: 5, electionTick, perNode: seededOptions(crashInterval) })
    let ticksWithLeader = 0
    for (let tick = 1; tick <= 2000; tick++) {
      c.run(1)
      if (leaders(c, servers).length > 0) ticksWithLeader++
      if (tick % crashInterval === 0)
        for (const id of servers) {
          c.crash(id)
          c.restart(id)
        }
    }
    expect(ticksWithLeader / 2000).toBeGreaterThanOrEqual(atLeast)
    expect(ticksWithLeader / 2000).toBeLessThanOrEqual(atMost)
  },
)

/** Returns the number of elections won in 400 ticks when each write takes `ticks` ticks. */
function electionsWithWriteDelay(ticks: number): number {
  const c = new Cluster({ electionTick, asyncStorageWrites: true, perNode: seededOptions(7) })
  for (const id of [1, 2, 3]) c.stalled(id).add('appends')
  for (let tick = 1; tick <= 400; tick++) {
    c.run(1)
    if (tick % ticks === 0) for (const id of [1, 2, 3]) c.processAppend(id)
    c.stabilize()
  }
  const events = [1, 2, 3].flatMap((id) => c.trace(id))
  return events.filter(({ type }) => type === 'leaderElected').length
}

test('no leader is elected when disk writes take longer than the election timeout (thesis §3.9)', () => {
  expect(electionsWithWriteDelay(1)).toBe(1)
  expect(electionsWithWriteDelay(3 * electionTick)).toBe(0)
})
