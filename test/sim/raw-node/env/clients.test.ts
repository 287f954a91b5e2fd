import { beforeAll, describe, expect, test, vi } from 'vitest'
import type { LogIndex } from '../../../../src/core/types.ts'
import type { Operation } from '../../../../src/sim/raw-node/env/clients.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { isList } from '../../../../src/sim/raw-node/env/state-machine.ts'
import { directionsBetween } from '../../../../src/sim/env/partitions.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig, rates } from '../fixtures.ts'

/** Starts a cluster and runs it long enough to elect a leader. */
function startCluster(clients: number, overrides: Parameters<typeof testConfig>[0] = {}): Simulation {
  const sim = new Simulation(testConfig({ clients, ...overrides }))
  sim.start()
  sim.run(3_000)
  return sim
}

function cutAll(sim: Simulation): void {
  sim.network.cut(directionsBetween(sim.nodes.map(({ id }) => id)))
}

function byClient(history: readonly Operation[]): readonly (readonly Operation[])[] {
  const ids = new Set(history.map(({ client }) => client))
  return [...ids].map((id) => history.filter(({ client }) => client === id))
}

function countOf(history: readonly Operation[], wanted: Operation['outcome']): number {
  return history.filter(({ outcome }) => outcome === wanted).length
}

/** Returns the operations after the first `count`. */
function since(sim: Simulation, count: number): readonly Operation[] {
  return sim.history.slice(count)
}

describe('clients without faults', () => {
  let sim: Simulation

  beforeAll(() => {
    sim = startCluster(6, { keys: 8 })
    sim.run(10_000)
  })

  test('nearly all operations succeed', () => {
    expect(sim.history.length).toBeGreaterThan(300)
    expect(countOf(sim.history, 'open')).toBe(sim.clients.open)
    // Operations fail until the first leader is elected.
    expect(countOf(sim.history, 'failed')).toBeLessThan(sim.history.length / 10)
    expect(countOf(sim.history, 'unknown')).toBe(0)
  })

  test('each client keeps its id', () => {
    expect(byClient(sim.history).length).toBe(6)
  })

  test('all four operation kinds occur, each on keys of the matching type', () => {
    const kinds = new Set(sim.history.map(({ kind }) => kind))
    expect([...kinds].sort()).toEqual(['append', 'cas', 'put', 'read'])
    for (const { kind, key } of sim.history) {
      expect(key).toBeLessThan(8)
      if (kind !== 'read') expect([kind, isList(key)]).toEqual([kind, kind === 'append'])
    }
  })

  test('written values are unique and nonzero', () => {
    const values = sim.history.filter(({ kind }) => kind !== 'read').map(({ value }) => value)
    expect(new Set([0, ...values]).size).toBe(values.length + 1)
  })

  test('a cas expects the value that its client last observed', () => {
    let expecting = 0
    for (const operations of byClient(sim.history)) {
      const seen = new Map<number, number>()
      for (const { kind, key, value, expected, outcome, result } of operations) {
        if (kind === 'cas') {
          expect(expected).toBe(seen.get(key) ?? 0)
          if (expected > 0) expecting++
        } else if (outcome === 'done' && kind === 'put') seen.set(key, value)
        else if (outcome === 'done' && typeof result === 'number' && kind === 'read') seen.set(key, result)
      }
    }
    expect(expecting).toBeGreaterThan(10)
  })

  test('a read after a completed put returns a value', () => {
    const done = sim.history.filter(({ outcome }) => outcome === 'done')
    for (const { key, result, invoked } of done.filter(({ kind }) => kind === 'read')) {
      const wasWritten = done.some(
        (other) => other.kind === 'put' && other.key === key && (other.returned ?? Infinity) < invoked,
      )
      if (wasWritten) expect(result).not.toBe(0)
    }
  })
})

describe('clients with faults', () => {
  let sim: Simulation

  beforeAll(() => {
    const faults = rates({ crash: 1_000, drop: 30_000, partition: 3_000 })
    sim = startCluster(8, { faults, timeoutMs: 200 })
    sim.run(20_000)
  })

  test('a client runs one operation at a time', () => {
    for (const operations of byClient(sim.history))
      for (const [i, { invoked }] of operations.slice(1).entries()) {
        const { returned } = operations[i] as Operation
        expect(returned ?? Infinity).toBeLessThan(invoked)
      }
  })

  test('a client takes a new id after an unknown outcome', () => {
    const unknown = sim.history.filter(({ outcome }) => outcome === 'unknown')
    expect(unknown.length).toBeGreaterThan(5)
    for (const operation of unknown) {
      expect([operation.kind === 'read', operation.returned]).toEqual([false, null])
      const later = sim.history.filter(
        ({ client, invoked }) => client === operation.client && invoked > operation.invoked,
      )
      expect(later).toEqual([])
    }
    expect(byClient(sim.history).length).toBeGreaterThan(8)
  })

  test('invocation and return times are distinct', () => {
    const times = sim.history.flatMap(({ invoked, returned }) =>
      returned === null ? [invoked] : [invoked, returned],
    )
    expect(new Set(times).size).toBe(times.length)
    for (const { invoked, returned } of sim.history)
      if (returned !== null) expect(returned).toBeGreaterThan(invoked)
  })
})

describe('commands', () => {
  test('a command that no node accepts fails, and its client keeps its id', () => {
    const sim = startCluster(4)
    sim.run(2_000)
    for (const node of sim.nodes) node.crash()
    const count = sim.history.length
    sim.run(5_000)

    const begun = since(sim, count)
    expect(begun.length).toBeGreaterThan(10)
    expect(countOf(begun, 'failed')).toBe(begun.length - sim.clients.open)
    expect(byClient(begun).length).toBe(4)
  })

  test('a command accepted by an isolated leader has an unknown outcome', () => {
    const sim = startCluster(0)
    cutAll(sim)
    sim.clients.flood(20, 'append', new Rng(1), sim.leader()?.id)
    sim.run(20_000)

    expect(sim.clients.open).toBe(0)
    expect(countOf(sim.history, 'done')).toBe(0)
    expect(countOf(sim.history, 'unknown')).toBeGreaterThan(10)
  })

  test('a command rejected by a follower is retried on the leader', () => {
    const sim = startCluster(0, { raft: { disableProposalForwarding: true } })
    const follower = sim.nodes.find((node) => node !== sim.leader())
    sim.clients.flood(20, 'append', new Rng(1), follower?.id)
    sim.run(5_000)

    expect(sim.coverage.get('command retried')).toBeGreaterThan(10)
    expect(countOf(sim.history, 'done')).toBeGreaterThan(10)
  })
})

describe('read freshness', () => {
  /** Runs one read, and makes the global commit index jump to `committed` after `ms`. */
  function readWithCommitJump(committed: LogIndex, ms: number): Simulation {
    const sim = startCluster(0)
    let known = 0
    vi.spyOn(sim, 'committed', 'get').mockImplementation(() => known)
    sim.scheduler.after(ms * 1000, () => {
      known = committed
    })
    sim.clients.flood(1, 'read', new Rng(1), sim.leader()?.id)
    sim.run(5_000)
    return sim
  }

  test('a read that misses an earlier commit fails the run', () => {
    expect(() => readWithCommitJump(1_000, 0)).toThrow(
      /^a read on node \d observed index \d+, but 1000 was committed before it began$/,
    )
  })

  test('a read served by a superseded leader fails the run', () => {
    const sim = startCluster(0)
    vi.spyOn(sim, 'lastLeaderTerm', 'get').mockReturnValue(1_000)
    sim.clients.flood(1, 'read', new Rng(1), sim.leader()?.id)
    expect(() => {
      sim.run(5_000)
    }).toThrow(/served a read as leader of term \d+, but term 1000 had a leader before it began$/)
  })

  test('a read may miss a commit that happens after it began', () => {
    expect(readWithCommitJump(1_000, 100).history.at(-1)).toMatchObject({ kind: 'read', outcome: 'done' })
  })
})

describe('flood', () => {
  test.each(['read', 'append'] as const)('runs each %s on its own client', (kind) => {
    const sim = startCluster(0)
    sim.clients.flood(50, kind, new Rng(1))
    sim.run(10_000)

    expect(sim.history.map((operation) => operation.kind)).toEqual(Array(50).fill(kind))
    expect(byClient(sim.history).length).toBe(50)
    expect(sim.clients.open).toBe(0)
  })
})

describe('pausing and stopping', () => {
  test('paused clients start no operations until resumed', () => {
    const sim = startCluster(4)
    sim.clients.setPaused(true)
    const count = sim.history.length
    sim.run(3_000)
    expect([sim.history.length, sim.clients.isPaused, sim.clients.open]).toEqual([count, true, 0])

    sim.clients.setPaused(false)
    sim.run(3_000)
    expect(since(sim, count).length).toBeGreaterThan(20)
    expect(byClient(since(sim, count)).length).toBe(4)
  })

  test('stopped clients complete pending operations and start no new ones', () => {
    const sim = startCluster(4)
    for (let i = 0; i < 1_000 && sim.clients.open === 0; i++) sim.run(1)
    expect(sim.clients.open).toBeGreaterThan(0)
    sim.clients.stop()
    const count = sim.history.length
    sim.run(3_000)
    expect([sim.history.length, sim.clients.open]).toEqual([count, 0])
  })
})

test('a client usually contacts the hinted node, and otherwise a random one', () => {
  const { clients } = startCluster(0, { voters: 5 })
  const rng = new Rng(1)
  const chosen = Array.from({ length: 1_000 }, () => clients.choose(rng, 4).id)
  const hinted = chosen.filter((id) => id === 4).length
  expect(Math.abs(hinted - 900)).toBeLessThan(40)
  expect(new Set(chosen).size).toBe(5)

  const withoutHint = new Set(Array.from({ length: 100 }, () => clients.choose(rng, null).id))
  const withUnknownHint = new Set(Array.from({ length: 100 }, () => clients.choose(rng, 12).id))
  expect([withoutHint.size, withUnknownHint.size]).toEqual([5, 5])
})
