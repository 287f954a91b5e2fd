/**
 * Decides which hosts should have the replicas of a group. Creation, repair, leaving, readiness and health all read this
 * plan (docs/internals/adr/0019-hosts-and-the-catalog.md). It is a pure function of the facts that `placement-facts.ts` collects.
 *
 * A plan only sets the group's target. The mover then adds the new replicas before it removes the old ones, and makes its
 * own checks of the quorum, because the facts may be out of date.
 */

import type { Replica } from './catalog.ts'

export interface HostFacts {
  readonly name: string
  /** The hosts without a zone count as one zone. */
  readonly zone: string | null
  /** A `suspect` host cannot serve, but keeps its replicas because it may return. */
  readonly state: 'serving' | 'suspect' | 'dead'
  readonly isLeaving: boolean
  /** The number of its replicas. */
  readonly load: number
}

export interface GroupFacts {
  readonly replicaCount: number
  /** Whether replicas stay on their hosts even if others would spread them over more zones. */
  readonly isPinned: boolean
  /** For a group that is being created, the hosts that must have a replica. */
  readonly target: readonly string[]
  /** Empty for a group that is being created. */
  readonly replicas: readonly {
    readonly host: string
    readonly state: Replica['state']
    readonly isWorking: boolean
  }[]
  /** The hosts on which a new replica has failed, the latest last. */
  readonly failedOn: readonly string[]
  /** Whether those hosts may be chosen, if there is no other. */
  readonly mayRetry: boolean
}

export type Plan =
  | { readonly type: 'none' }
  | { readonly type: 'place'; readonly hosts: readonly string[] }
  /** The move in progress must be undone, because its new replica is on a host that is dead or leaving. */
  | { readonly type: 'undo'; readonly host: string }
  | { readonly type: 'blocked'; readonly reason: 'no-quorum' | 'no-spare-host' }

/** @param hosts - all hosts that are members or have a replica, by name. Of equally good ones, the first is chosen */
export function planReplicas(group: GroupFacts, hosts: ReadonlyMap<string, HostFacts>): Plan {
  const { replicaCount, target, replicas } = group
  const isNew = replicas.length === 0
  // The group could not carry out a move now. If its target were changed regardless, it would give up replicas as soon as
  // their hosts return.
  if (!isNew && !hasQuorum(group)) return { type: 'blocked', reason: 'no-quorum' }
  const draft = new Draft(group, hosts)
  const stranded = replicas.find(({ host, state }) => state === 'joining' && draft.mustVacate(host))
  if (stranded !== undefined && replicas.some(({ state }) => state === 'active'))
    return { type: 'undo', host: stranded.host }

  if (!isNew) draft.replace()
  draft.grow()
  if (isNew) draft.addAbsentHost()
  // During a move, the new replicas may still fail, and a host that is removing its replica cannot take another yet.
  if (!isNew && replicas.every(({ host, state }) => state === 'active' && target.includes(host))) {
    draft.shrink()
    if (!draft.hasChanged && !group.isPinned) draft.spread()
  }
  if (draft.hasChanged) return { type: 'place', hosts: draft.hosts }
  return target.length < replicaCount || target.some(draft.mustVacate)
    ? { type: 'blocked', reason: 'no-spare-host' }
    : { type: 'none' }
}

/** Returns whether a majority of a group's replicas would work without the hosts that are `lost`. */
export function hasQuorum(
  { replicas }: Pick<GroupFacts, 'replicas'>,
  isLost: (host: string) => boolean = () => false,
): boolean {
  const isMajority = (voters: typeof replicas): boolean =>
    2 * voters.filter(({ host, isWorking }) => isWorking && !isLost(host)).length > voters.length
  // The catalog does not show whether the group has removed its leaving replicas yet.
  return (
    isMajority(replicas.filter(({ state }) => state === 'active')) ||
    isMajority(replicas.filter(({ state }) => state !== 'joining'))
  )
}

/** The next target of a group, while the rules are applied to it. */
class Draft {
  hosts: readonly string[]
  readonly #group: GroupFacts
  readonly #facts: ReadonlyMap<string, HostFacts>

  constructor(group: GroupFacts, facts: ReadonlyMap<string, HostFacts>) {
    this.hosts = group.target
    this.#group = group
    this.#facts = facts
  }

  get hasChanged(): boolean {
    return this.hosts !== this.#group.target
  }

  readonly mustVacate = (name: string): boolean => {
    const { state, isLeaving } = this.#host(name)
    return state === 'dead' || isLeaving
  }

  /** Replaces the replicas of dead and leaving hosts. If there are too few successors, those that do not work come first. */
  replace(): void {
    for (const from of this.#worstFirst(this.hosts.filter(this.mustVacate))) {
      const to = this.#successor(this.hosts)
      if (to !== undefined) this.hosts = [...without(this.hosts, from), to]
    }
  }

  grow(): void {
    const { replicaCount, replicas } = this.#group
    const hosts = [...this.hosts]
    while (hosts.length < replicaCount) {
      const added = this.#successor(hosts)
      if (added === undefined) break
      hosts.push(added)
    }
    // Four replicas of which one is down tolerate no failure. The spare host is kept, so that it can replace that replica.
    if (hosts.length % 2 === 0 && !hosts.every(this.#works)) hosts.pop()
    // Two replicas stop if either fails. A second host that runs only briefly would otherwise end the group's quorum.
    const isPair = replicas.length > 0 && hosts.length === 2 && replicaCount > 2
    if (!isPair && hosts.length > this.hosts.length) this.hosts = hosts
  }

  /**
   * Gives a new group with an even number of replicas one more, on a host that is down. That tolerates as many failures, and an
   * initial host that starts late then finds its replica.
   */
  addAbsentHost(): void {
    const { length } = this.hosts
    if (length === 0 || length % 2 === 1 || length >= this.#group.replicaCount) return
    const absent = [...this.#facts.values()].find(
      ({ name, isLeaving }) => !isLeaving && !this.hosts.includes(name),
    )
    if (absent !== undefined) this.hosts = [...this.hosts, absent.name]
  }

  /** Drops the replicas of leaving hosts and those above the wanted number, as long as a majority of the rest works. */
  shrink(): void {
    const drop = (name: string): boolean => {
      const rest = without(this.hosts, name)
      const isSafe = 2 * rest.filter(this.#works).length > rest.length
      if (isSafe) this.hosts = rest
      return isSafe
    }
    for (const name of this.#worstFirst(this.hosts.filter((one) => this.#host(one).isLeaving))) drop(name)
    while (this.hosts.length > this.#group.replicaCount)
      if (!drop(this.#worstFirst(this.hosts)[0] as string)) break
  }

  /** Moves one replica from the zone that has the most to one that has at least two fewer. */
  spread(): void {
    const { hosts } = this
    if (!hosts.every(this.#works)) return
    const from = this.#worstFirst(hosts)[0] as string
    const crowding = this.#crowding(from, hosts)
    const to = crowding > 1 ? this.#successor(hosts) : undefined
    if (to !== undefined && this.#crowding(to, hosts) + 1 < crowding)
      this.hosts = [...without(hosts, from), to]
  }

  /** Returns the best host for a further replica: in the zone with the fewest of them, and then with the least load. */
  #successor(hosts: readonly string[]): string | undefined {
    const { replicas, failedOn, mayRetry } = this.#group
    const staying = hosts.filter((name) => !this.mustVacate(name))
    const compare = (a: HostFacts, b: HostFacts): number =>
      failedOn.indexOf(a.name) - failedOn.indexOf(b.name) ||
      this.#crowding(a.name, staying) - this.#crowding(b.name, staying) ||
      a.load - b.load
    let best: HostFacts | undefined
    for (const candidate of this.#facts.values()) {
      const { name, state, isLeaving } = candidate
      if (state !== 'serving' || isLeaving || hosts.includes(name)) continue
      if (!mayRetry && failedOn.includes(name)) continue
      if (replicas.some((replica) => replica.host === name && replica.state === 'leaving')) continue
      if (best === undefined || compare(candidate, best) < 0) best = candidate
    }
    return best?.name
  }

  /** The name decides last, so that the groups of hosts that all leave keep their last replicas on the same host. */
  #worstFirst(names: readonly string[]): readonly string[] {
    return names.toSorted(
      (a, b) =>
        Number(this.#works(a)) - Number(this.#works(b)) ||
        this.#crowding(b, this.hosts) - this.#crowding(a, this.hosts) ||
        (a < b ? 1 : -1),
    )
  }

  /** Returns how many of `hosts` are in the zone of a host. */
  #crowding(name: string, hosts: readonly string[]): number {
    const { zone } = this.#host(name)
    return hosts.filter((other) => this.#host(other).zone === zone).length
  }

  /** A replica that the plan adds is expected to work. */
  readonly #works = (name: string): boolean =>
    this.#group.replicas.find(({ host }) => host === name)?.isWorking ?? true

  #host(name: string): HostFacts {
    return this.#facts.get(name) as HostFacts
  }
}

function without(names: readonly string[], name: string): readonly string[] {
  return names.filter((other) => other !== name)
}
