import { expect, test } from 'vitest'
import { type GroupFacts, type HostFacts, planReplicas } from '../../src/host/placement.ts'

type Hosts = ReadonlyMap<string, HostFacts>
type Kind = Omit<HostFacts, 'name' | 'load'> & { readonly hasReplica: boolean }

const conditions = [
  { state: 'serving', isLeaving: false },
  { state: 'serving', isLeaving: true },
  { state: 'suspect', isLeaving: false },
  { state: 'dead', isLeaving: false },
] as const

/** Yields each multiset of exactly `size` items once. */
function* multisets<T>(items: readonly T[], size: number): Generator<readonly T[]> {
  if (size === 0) yield []
  else
    for (const [i, item] of items.entries())
      for (const rest of multisets(items.slice(i), size - 1)) yield [item, ...rest]
}

/** Yields each cluster of up to seven hosts once. Hosts of the same kind are interchangeable, and so are the zones. */
function clusters(
  zones: readonly (string | null)[],
  states: readonly Omit<Kind, 'zone' | 'hasReplica'>[],
): Iterable<readonly Kind[]> {
  // What each zone can contain, smallest first and in the same order for all zones.
  const contents = zones.map((zone) => {
    const kinds = states.flatMap(({ state, isLeaving }) =>
      [true, false].map((hasReplica) => ({ zone, hasReplica, state, isLeaving })),
    )
    return [0, 1, 2, 3, 4, 5, 6, 7].flatMap((size) => Array.from(multisets(kinds, size)))
  })
  function* extend(chosen: readonly Kind[], zone: number, from: number): Generator<readonly Kind[]> {
    const options = contents[zone]
    if (options === undefined) yield chosen
    else
      for (let i = from; chosen.length + (options[i]?.length ?? Infinity) <= 7; i++)
        yield* extend([...chosen, ...(options[i] as Kind[])], zone + 1, i)
  }
  return extend([], 0, 0)
}

function settled(target: readonly string[], replicaCount: number, hosts: Hosts): GroupFacts {
  const replicas = target.map((host) => ({
    host,
    state: 'active' as const,
    isWorking: hosts.get(host)?.state === 'serving',
  }))
  return { replicaCount, isPinned: false, target, replicas, failedOn: [], mayRetry: false }
}

/** Applies the plans until none is left, and returns the first rule that is broken. */
function findViolation(initial: readonly string[], replicaCount: number, hosts: Hosts): string | null {
  const host = (name: string) => hosts.get(name) as HostFacts
  const working = (names: readonly string[]) => names.filter((name) => host(name).state === 'serving')
  const tolerance = (names: readonly string[]) => working(names).length - (Math.floor(names.length / 2) + 1)
  const inZone = (names: readonly string[], zone: string | null) =>
    names.filter((name) => host(name).zone === zone).length
  let target = initial
  for (let step = 0; ; step++) {
    const plan = planReplicas(settled(target, replicaCount, hosts), hosts)
    if (plan.type !== 'place') break
    if (step === hosts.size) return 'there is no fixed point'
    const [before, next] = [target, plan.hosts]
    const added = next.filter((name) => !before.includes(name))
    const isRequested =
      before.length > replicaCount || before.some((name) => host(name).isLeaving && !next.includes(name))
    if (tolerance(before) < 0) return 'a group without a quorum is changed'
    if (tolerance(next) < 0) return 'the quorum ends'
    if (tolerance(next) < tolerance(before) && !isRequested) return 'fewer failures are tolerated'
    if (next.length < before.length && !isRequested) return 'a copy is given up'
    if (next.length > Math.max(replicaCount, before.length) || new Set(next).size < next.length)
      return 'there are too many replicas'
    if (added.some((name) => host(name).state !== 'serving' || host(name).isLeaving))
      return 'an unfit host is chosen'
    if (before.length === 1 && next.length === 2 && replicaCount > 2) return 'one replica becomes two'
    if (next.length > before.length && next.length % 2 === 0 && working(next).length < next.length)
      return 'the successor of a host that is down is used up'
    target = next
  }
  if (tolerance(target) < 0) return null
  const spares = working([...hosts.keys()]).filter((name) => !target.includes(name) && !host(name).isLeaving)
  const leaving = target.filter((name) => host(name).isLeaving)
  if (target.length > replicaCount) return 'the group stays too large'
  if (leaving.some((name) => tolerance(target.filter((other) => other !== name)) >= 0))
    return 'a host waits without need'
  if (spares.length === 0) return null
  if (leaving.length > 0 || target.some((name) => host(name).state === 'dead'))
    return 'a successor is not used'
  const grown = Math.min(replicaCount, target.length + spares.length)
  const mayBeEven = working(target).length === target.length && (grown > 2 || replicaCount === 2)
  if (target.length < (mayBeEven || grown % 2 === 1 ? grown : grown - 1)) return 'the group stays too small'
  const most = Math.max(...target.map((name) => inZone(target, host(name).zone)))
  const canSpread = spares.some((name) => inZone(target, host(name).zone) + 1 < most)
  return canSpread && working(target).length === target.length ? 'the replicas are not spread' : null
}

test.for([
  {
    title: 'seven hosts in any state',
    counts: [1, 2, 3, 4, 5, 6, 7],
    zones: [null],
    states: [...conditions, { state: 'suspect', isLeaving: true }] as const,
  },
  {
    title: 'seven hosts in any state and three zones',
    counts: [2, 3, 4, 5],
    zones: ['x', 'y', 'z'],
    states: conditions,
  },
  {
    title: 'seven serving hosts in four zones',
    counts: [2, 3, 4, 5],
    zones: [null, 'x', 'y', 'z'],
    states: conditions.slice(0, 1),
  },
])(
  'no plan makes a group worse, and the plans reach a fixed point: up to $title',
  ({ counts, zones, states }) => {
    let checked = 0
    for (const cluster of clusters(zones, states)) {
      // Nothing is planned for a group without a quorum, whatever the zones are.
      const replicas = cluster.filter(({ hasReplica }) => hasReplica)
      if (
        zones.length > 1 &&
        2 * replicas.filter(({ state }) => state === 'serving').length <= replicas.length
      )
        continue
      const hosts = new Map(
        cluster.map(({ zone, state, isLeaving }, i) => [
          `h${i}`,
          { name: `h${i}`, zone, state, isLeaving, load: i % 3 },
        ]),
      )
      const target = cluster.flatMap(({ hasReplica }, i) => (hasReplica ? `h${i}` : []))
      for (const count of target.length === 0 ? [] : counts) {
        const violation = findViolation(target, count, hosts)
        if (violation !== null)
          expect.fail(`${violation}: ${count} replicas wanted on ${JSON.stringify(cluster)}`)
        checked++
      }
    }
    expect(checked).toBeGreaterThan(1000)
  },
)

function hostsOf(changes: Readonly<Record<string, Partial<HostFacts>>>): Hosts {
  const defaults = { zone: null, state: 'serving', isLeaving: false, load: 0 } as const
  return new Map(Object.entries(changes).map(([name, change]) => [name, { ...defaults, name, ...change }]))
}

const creation = { ...settled([], 3, new Map()), target: ['a'] }

test('a new group prefers other zones to hosts with less load', () => {
  const hosts = hostsOf({
    a: { zone: 'x' },
    b: { zone: 'x' },
    c: { zone: 'y', load: 9 },
    d: { zone: 'y', load: 8 },
    e: { zone: 'z', load: 9 },
  })
  expect(planReplicas(creation, hosts)).toEqual({ type: 'place', hosts: ['a', 'd', 'e'] })
})

test('a new group includes a host that is down only if that lowers no tolerance', () => {
  const down = { state: 'suspect' } as const
  expect(planReplicas(creation, hostsOf({ a: {}, b: down, c: {} }))).toEqual({
    type: 'place',
    hosts: ['a', 'c', 'b'],
  })
  expect(planReplicas(creation, hostsOf({ a: {}, b: down, c: down })).type).toBe('blocked')
})

test('hosts that the operator has chosen are not exchanged for other zones', () => {
  const hosts = hostsOf({ a: {}, b: {}, c: {}, d: { zone: 'x' } })
  expect(planReplicas({ ...settled(['a', 'b', 'c'], 3, hosts), isPinned: true }, hosts).type).toBe('none')
})

test.for([{ isLeaving: true }, { state: 'dead' }] as const)(
  'a move to a host with %o is undone',
  (change) => {
    const hosts = hostsOf({ a: {}, b: change })
    const group = settled(['a'], 1, hosts)
    const replicas = [...group.replicas, { host: 'b', state: 'joining', isWorking: true } as const]
    expect(planReplicas({ ...group, target: ['b'], replicas }, hosts)).toEqual({ type: 'undo', host: 'b' })
  },
)

test('a host on which the group has failed is chosen last, and only for a retry', () => {
  const hosts = hostsOf({ a: {}, b: {}, c: {}, d: { load: 9 } })
  const plan = (failedOn: string[], mayRetry: boolean) =>
    planReplicas({ ...settled(['a', 'b'], 3, hosts), failedOn, mayRetry }, hosts)
  expect(plan(['c'], true)).toEqual({ type: 'place', hosts: ['a', 'b', 'd'] })
  expect(plan(['c', 'd'], true)).toEqual({ type: 'place', hosts: ['a', 'b', 'c'] })
  expect(plan(['c', 'd'], false)).toEqual({ type: 'blocked', reason: 'no-spare-host' })
})
