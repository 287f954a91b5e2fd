import { describe, expect, test } from 'vitest'
import type { ConfState, NodeId } from '../../../../src/core/types.ts'
import { formatConfState } from '../../../../src/sim/raw-node/checkers/apply.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { Operator } from '../../../../src/sim/raw-node/faults/operator.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig } from '../fixtures.ts'

/** A cluster whose only source of faults is an operator. */
class TestCluster {
  readonly sim: Simulation
  readonly #operator: Operator

  constructor(seed: number, overrides: Parameters<typeof testConfig>[0] = {}) {
    this.sim = new Simulation(testConfig({ seed, ...overrides }))
    this.#operator = new Operator(this.sim, this.sim)
    this.sim.start()
    this.sim.run(3_000)
  }

  /** Runs an operator action every 300 ms and calls `afterEach` after it. */
  runActions(times: number, afterEach: (cluster: TestCluster) => void = () => undefined): void {
    const rng = new Rng(this.sim.config.seed)
    for (let i = 0; i < times; i++) {
      this.#operator.act(rng.fork('act', i))
      afterEach(this)
      this.sim.run(300)
    }
  }

  get latest(): ConfState {
    return this.sim.oracle.membership.latest
  }

  get down(): readonly NodeId[] {
    return this.sim.nodes.filter(({ isUp }) => !isUp).map(({ id }) => id)
  }
}

function membersOf({ voters, votersOutgoing, learners }: ConfState): readonly NodeId[] {
  return [...new Set([...voters, ...votersOutgoing, ...learners])]
}

const seeds = [1, 2, 3, 4]

describe('Operator', () => {
  test('produces configurations with varied voters, learners and joint states', () => {
    const seen = new Set<string>()
    for (const seed of seeds)
      new TestCluster(seed, { clients: 0 }).runActions(40, ({ latest }) => {
        seen.add(`${latest.voters.length} voters`)
        seen.add(`${latest.learners.length} learners`)
        if (latest.votersOutgoing.length > 0) seen.add(latest.autoLeave ? 'joint' : 'explicit joint')
        if (latest.learnersNext.length > 0) seen.add('demotion pending')
      })
    for (const kind of ['2', '3', '4', '5'].map((count) => `${count} voters`)) expect(seen).toContain(kind)
    for (const kind of ['0 learners', '1 learners', '2 learners', 'explicit joint'])
      expect(seen).toContain(kind)
  })

  test('keeps at most nine nodes and at least one voter, and adds back former members', () => {
    let maxNodeCount = 0
    let addedBack = 0
    for (const seed of seeds) {
      const cluster = new TestCluster(seed, { clients: 0 })
      cluster.runActions(60, ({ sim, latest }) => {
        expect(sim.nodes.length).toBeLessThanOrEqual(9)
        expect(latest.voters.length).toBeGreaterThan(0)
      })
      maxNodeCount = Math.max(maxNodeCount, cluster.sim.nodes.length)
      addedBack += cluster.sim.coverage.get('former member added') ?? 0
    }
    expect(maxNodeCount).toBe(9)
    expect(addedBack).toBeGreaterThan(5)
  })

  test('shuts down a removed node only after all members have applied the removal', () => {
    let stopped = 0
    for (const seed of seeds) {
      const cluster = new TestCluster(seed)
      let before: readonly NodeId[] = []
      let acts = 0
      cluster.runActions(40, ({ sim, down }) => {
        // Isolate a node on every other action, so that it misses changes.
        sim.network.isolate(1 + (acts % 3), false)
        if (++acts % 2 === 0) sim.network.isolate(1 + (acts % 3), true)
        const { confState } = sim.leader()?.raw?.status() ?? {}
        for (const id of down.filter((other) => !before.includes(other))) {
          stopped++
          if (confState === undefined) throw new Error('a node was shut down while there was no leader')
          expect(membersOf(confState)).not.toContain(id)
          for (const member of membersOf(confState)) {
            const status = sim.nodes[member - 1]?.raw?.status()
            expect(status && formatConfState(status.confState)).toBe(formatConfState(confState))
          }
        }
        before = down
      })
      expect(cluster.sim.coverage.get('removed node shut down') ?? 0).toBeGreaterThanOrEqual(
        cluster.down.length,
      )
    }
    expect(stopped).toBeGreaterThan(2)
  })

  test('prevents the automatic restart of a node that it shut down', () => {
    let kept = 0
    for (const seed of seeds) {
      const cluster = new TestCluster(seed)
      cluster.runActions(30)
      for (const id of cluster.down) {
        cluster.sim.scheduleRestart(id)
        kept++
      }
      const { down } = cluster
      cluster.sim.run(6_000)
      expect(cluster.down).toEqual(down)
    }
    expect(kept).toBeGreaterThan(0)
  })

  test('does not prevent the cluster from committing', () => {
    for (const seed of seeds) {
      const cluster = new TestCluster(seed)
      const { committed } = cluster.sim.oracle.ledger
      cluster.runActions(40)
      expect(cluster.sim.oracle.ledger.committed).toBeGreaterThan(committed + 20)
    }
  })

  test('changes nothing while there is no leader', () => {
    const sim = new Simulation(testConfig())
    sim.start()
    const operator = new Operator(sim, sim)
    for (let key = 0; key < 20; key++) operator.act(new Rng(key))
    sim.run(3_000)
    expect(sim.oracle.membership.latest.voters).toEqual([1, 2, 3])
  })

  test('sometimes adds back a removed node and transfers leadership to a promoted learner', () => {
    const counts = { addedBack: 0, promoted: 0 }
    for (const seed of seeds) {
      const cluster = new TestCluster(seed, { learners: 2, clients: 0 })
      cluster.runActions(40)
      const { sim } = cluster
      counts.addedBack += sim.coverage.get('removed and added again') ?? 0
      counts.promoted += sim.coverage.get('transfer to a newly promoted learner') ?? 0
    }
    expect(counts.addedBack).toBeGreaterThan(3)
    expect(counts.promoted).toBeGreaterThan(3)
  })
})
