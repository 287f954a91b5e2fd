/**
 * Checks the five safety properties on persisted logs, under crashes, partitions, and duplicated and
 * reordered messages.
 */

import { type Entry, seededRandom } from 'quorate-raft'
import { beforeAll, describe, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { commands } from '../../support/entries.ts'

const ids = [1, 2, 3, 4, 5]
const entryKeys = (entries: readonly Entry[]) => entries.map((e) => `${e.term}:${commands([e]).join()}`)

interface Server {
  readonly id: number
  readonly log: readonly string[]
  readonly applied: readonly string[]
}

/** Counts the violations of each property during one run. */
class PropertyChecker {
  readonly leaders = new Map<number, number>()
  readonly committed: string[] = []
  readonly violations = { election: 0, appendOnly: 0, matching: 0, completeness: 0, stateMachine: 0 }
  readonly #leaderLogs = new Map<number, readonly string[]>()

  check(c: Cluster, up: readonly number[]): void {
    const servers = ids.map((id) => ({ id, log: entryKeys(c.entries(id)), applied: c.applied(id) }))
    for (const id of up) this.#checkServer(c, servers[ids.indexOf(id)]!)
    for (const a of servers) for (const b of servers) if (a.id < b.id) this.#compare(a, b)
  }

  #checkServer(c: Cluster, { id, log }: Server): void {
    const { role, term, commit } = c.status(id)
    if (role === 'leader') {
      if ((this.leaders.get(term) ?? id) !== id) this.violations.election++
      this.leaders.set(term, id)
      const before = this.#leaderLogs.get(term) ?? []
      if (before.some((key, i) => log[i] !== key)) this.violations.appendOnly++
      this.#leaderLogs.set(term, log)
    }
    for (let i = 0; i < Math.min(commit - 1, log.length); i++) {
      this.committed[i] ??= log[i] ?? ''
      if (this.committed[i] !== log[i]) this.violations[role === 'leader' ? 'completeness' : 'stateMachine']++
    }
    const isLatestLeader = role === 'leader' && term === Math.max(...this.leaders.keys())
    if (isLatestLeader && this.committed.some((key, i) => log[i] !== key)) this.violations.completeness++
  }

  #compare(a: Server, b: Server): void {
    const [logA, logB] = [a.log, b.log]
    const lastMatch = logA.findLastIndex((key, i) => key.split(':')[0] === logB[i]?.split(':')[0])
    if (logA.slice(0, lastMatch + 1).some((key, i) => key !== logB[i])) this.violations.matching++
    const [applied, longer] = [a.applied, b.applied].sort((x, y) => x.length - y.length)
    if (applied?.some((command, i) => longer?.[i] !== command)) this.violations.stateMachine++
  }
}

/** Runs 500 random steps, then 60 ticks without faults. */
function run(seed: number): PropertyChecker {
  const random = seededRandom(seed)
  const pick = <T>(list: readonly T[]) => list[Math.floor(random() * list.length)] as T
  const c = new Cluster({
    voters: 5,
    electionTick: 4,
    preVote: seed % 2 === 0,
    checkQuorum: seed % 3 === 0,
    asyncStorageWrites: seed % 4 === 0,
    perNode: (id) => ({ random: seededRandom(seed * 100 + id) }),
  })
  const checker = new PropertyChecker()
  const up = new Set(ids)
  const step = (i: number) => {
    const id = pick([...up])
    const roll = random()
    if (roll < 0.15) c.tick(id, 2)
    else if (roll < 0.3) c.propose(id, `${seed}.${i}`)
    else if (roll < 0.31 && up.size > 2) {
      c.crash(id, pick(['idle', 'before-write', 'after-write'] as const))
      up.delete(id)
    } else if (roll < 0.34 && up.size < 5) {
      const down = pick(ids.filter((other) => !up.has(other)))
      c.restart(down)
      up.add(down)
    } else if (roll < 0.35) c.partition(ids.slice(0, 2), ids.slice(2))
    else if (roll < 0.38) c.heal()
    else {
      // Deliver a random subset, which reorders messages, and sometimes duplicate it.
      const selected = new Set(c.inFlight.filter(() => random() < 0.4))
      if (random() < 0.1) c.inFlight.push(...selected)
      c.deliver((m) => selected.has(m))
    }
    for (const other of up) c.process(other)
  }
  for (let i = 0; i < 500; i++) {
    step(i)
    checker.check(c, [...up])
  }
  c.heal()
  for (const id of ids) if (!up.has(id)) c.restart(id)
  for (let i = 0; i < 60; i++) {
    for (const id of ids) c.tick(id)
    c.stabilize()
    checker.check(c, ids)
  }
  return checker
}

describe('in 16 random runs', () => {
  let runs: PropertyChecker[] = []
  beforeAll(() => {
    runs = Array.from({ length: 16 }, (_, i) => run(i + 1))
  })
  const totalViolations = (property: keyof PropertyChecker['violations']) =>
    runs.reduce((sum, { violations }) => sum + violations[property], 0)

  test('Election Safety: at most one leader is elected in a term (figure 3)', () => {
    expect(runs.reduce((sum, { leaders }) => sum + leaders.size, 0)).toBeGreaterThan(32)
    expect(totalViolations('election')).toBe(0)
  })

  test('Leader Append-Only: a leader never overwrites or deletes entries of its log (figure 3)', () => {
    expect(totalViolations('appendOnly')).toBe(0)
  })

  test('Log Matching: logs that share an index and term are identical up to that entry (figure 3)', () => {
    expect(totalViolations('matching')).toBe(0)
  })

  test('Leader Completeness: every later leader has every committed entry (figure 3)', () => {
    expect(totalViolations('completeness')).toBe(0)
  })

  test('State Machine Safety: no two servers apply different commands at the same index (figure 3)', () => {
    expect(totalViolations('stateMachine')).toBe(0)
  })

  test('every run commits commands despite the faults (§5.6)', () => {
    for (const { committed } of runs)
      expect(committed.filter((key) => !key.endsWith(':')).length).toBeGreaterThan(3)
  })
})
