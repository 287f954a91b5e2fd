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

function kindsOf(
  zones: readonly (string | null)[],
  states: readonly Omit<Kind, 'zone' | 'hasReplica'>[],
): Kind[] {
  return zones.flatMap((zone) =>
    states.flatMap((state) => [true, false].map((hasReplica) => Object.assign({ zone, hasReplica }, state))),
  )
}

/** Yields each cluster of up to `limit` hosts once. Hosts of the same kind are interchangeable. */
function* clusters(
  kinds: readonly Kind[],
  limit: number,
  chosen: readonly Kind[] = [],
): Generator<readonly Kind[]> {
  yield chosen
  if (chosen.length < limit)
    for (const [i, kind] of kinds.entries()) yield* clusters(kinds.slice(i), limit, [...chosen, kind])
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
  if (target.length < replicaCount && (target.length + spares.length > 2 || replicaCount === 2))
    return 'the group stays too small'
  const most = Math.max(...target.map((name) => inZone(target, host(name).zone)))
  const canSpread = spares.some((name) => inZone(target, host(name).zone) + 1 < most)
  return canSpread && working(target).length === target.length ? 'the replicas are not spread' : null
}

test.for([
  {
    title: 'seven hosts in any state',
    limit: 7,
    counts: [1, 2, 3, 4, 5],
    kinds: kindsOf([null], [...conditions, { state: 'suspect', isLeaving: true }]),
  },
  {
    title: 'seven serving hosts in four zones',
    limit: 7,
    counts: [2, 3, 4, 5],
    kinds: kindsOf([null, 'x', 'y', 'z'], conditions.slice(0, 1)),
  },
  {
    title: 'four hosts in any state and three zones',
    limit: 4,
    counts: [2, 3],
    kinds: kindsOf(['x', 'y', 'z'], conditions),
  },
])(
  'no plan makes a group worse, and the plans reach a fixed point: up to $title',
  ({ limit, counts, kinds }) => {
    let checked = 0
    for (const cluster of clusters(kinds, limit)) {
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
    expect(checked).toBeGreaterThan(20_000)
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
