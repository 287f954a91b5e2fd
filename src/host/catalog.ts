/**
 * The replicated list of groups and their replicas (docs/internals/adr/0019-hosts-and-the-catalog.md).
 *
 * A replica's id is never reused, and its state only advances: `joining`, `active`, `leaving`, absent. A host with an
 * outdated copy of the catalog may therefore act late, but never undoes a later decision.
 */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { describeValue, unsupportedFormatError } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import { RefusedError } from '../node/api/errors.ts'
import type { StateMachine } from '../node/api/state-machine.ts'
import type { Membership } from '../node/embedding.ts'
import { GroupError } from './errors.ts'

/** A member of the catalog's own group. A host that returns without its data has the same name and a new id. */
export interface HostRef {
  readonly name: string
  readonly id: NodeId
}

export interface Replica {
  readonly id: NodeId
  readonly host: HostRef
  readonly state: 'joining' | 'active' | 'leaving'
}

export interface Group {
  readonly name: string
  /** The id of the first replica. The ids of the other initial members follow it. */
  readonly id: NodeId
  /** The names of the initial members' hosts. A group that was restored from a backup has none. */
  readonly initialMembers: readonly string[]
  readonly replicas: readonly Replica[]
  /** The names of the hosts that should have a replica. Each has one that is not leaving. */
  readonly target: readonly string[]
  readonly policy: Policy
  /** The policy when the group last reached a target. It applies again if the move in progress is undone. */
  readonly earlierPolicy: Policy
  /** `null` unless a move has failed since then. */
  readonly failure: MoveFailure | null
  /** Increases with each change. */
  readonly version: number
}

/** What the operator has declared for a group. */
export interface Policy {
  /** The wanted number of replicas. The target has fewer while there are too few hosts. */
  readonly replicaCount: number
  /** Whether the operator has chosen the hosts of the target. They are then not exchanged only to spread over zones. */
  readonly isPinned: boolean
}

interface MoveFailure {
  /** The replica that caused the latest failure. */
  readonly replica: NodeId
  readonly reason: string
  /** The hosts that later plans avoid, the latest last. */
  readonly hosts: readonly string[]
  readonly count: number
}

export type CatalogCommand =
  | {
      readonly type: 'create'
      readonly group: string
      readonly hosts: readonly HostRef[]
      readonly policy: Policy
      readonly reuseName: boolean
      /** Whether the first host restores a backup, from which the others then copy the state. */
      readonly isRestored: boolean
    }
  | { readonly type: 'delete'; readonly group: string }
  /** Deletes a group whose restore has failed, and leaves its name as it was. */
  | { readonly type: 'abandon'; readonly group: string; readonly id: NodeId }
  | {
      readonly type: 'place'
      readonly group: string
      readonly hosts: readonly HostRef[]
      readonly policy: Policy
    }
  | { readonly type: 'move'; readonly group: string; readonly from: string; readonly to: HostRef }
  /** Sets the target that `placement.ts` has planned for one version of a group. */
  | {
      readonly type: 'replan'
      readonly group: string
      readonly id: NodeId
      readonly version: number
      readonly hosts: readonly HostRef[]
    }
  /** Replaces replicas whose data a host has lost, and assigns those that it has `kept` to its current id. */
  | {
      readonly type: 'reclaim'
      readonly host: HostRef
      readonly kept: readonly NodeId[]
      readonly replaced: readonly NodeId[]
    }
  /** Records that all joining replicas are voters, so that those outside the target may leave. */
  | { readonly type: 'joined'; readonly group: string; readonly id: NodeId; readonly version: number }
  /** Records that a move cannot complete because of a replica, and undoes it. */
  | {
      readonly type: 'failed'
      readonly group: string
      readonly id: NodeId
      readonly version: number
      readonly replica: NodeId
      readonly reason: string
      /** Whether later plans prefer other hosts than that of the replica. */
      readonly avoidsHost: boolean
    }
  /** Records that leaving replicas are no longer members, so that their hosts may delete them. */
  | { readonly type: 'left'; readonly group: string; readonly replicas: readonly NodeId[] }

const commandTypes: Readonly<Record<CatalogCommand['type'], true>> = {
  create: true,
  delete: true,
  abandon: true,
  place: true,
  move: true,
  replan: true,
  reclaim: true,
  joined: true,
  failed: true,
  left: true,
}

/** The arguments of a {@link GroupError}. */
export type Refusal = readonly [reason: GroupError['reason'], problem: string, fix: string]

/** Replica ids follow those of the hosts, so that an id in a log message or a trace identifies one node. */
const firstReplicaId = 1e9 + 1

export class Catalog implements StateMachine<CatalogCommand, Refusal | null> {
  /** The groups whose replicas differ from their target. */
  readonly moving: Set<string> = new Set()
  #changed = new Set<string>()
  #groups = new Map<string, Group>()
  #deleted = new Set<string>()
  #nextId = firstReplicaId
  readonly #load = new Map<string, number>()
  readonly #membership: () => Membership

  /** @param membership - returns the membership of the catalog's own group, as of the entry that is being applied */
  constructor(membership: () => Membership) {
    this.#membership = membership
  }

  /** The number of replicas on each host that has any, in any state, by name. */
  get load(): ReadonlyMap<string, number> {
    return this.#load
  }

  get groups(): ReadonlyMap<string, Group> {
    return this.#groups
  }

  /** Returns the names of the groups that have changed since the last call. */
  takeChanges(): ReadonlySet<string> {
    const changed = this.#changed
    this.#changed = new Set()
    return changed
  }

  /** Returns whether this copy of the catalog is recent enough to have assigned a replica id. */
  hasAssigned(id: NodeId): boolean {
    return id < this.#nextId
  }

  /** Returns the refusal for a name that no group has. */
  missing(name: string): Refusal {
    return this.#deleted.has(name)
      ? [
          'deleted',
          `Group ${name} was deleted`,
          'Pass `reuseName: true` to `createGroup` to create an empty group with this name',
        ]
      : ['unknown', `Group ${name} does not exist`, 'Check the name; `groups()` lists the groups']
  }

  apply(command: CatalogCommand): Refusal | null {
    // A host that skipped the command of a later release would keep or delete other replicas than its peers expect.
    if (!Object.hasOwn(commandTypes, command.type))
      throw unsupportedFormatError(`Cannot apply the unknown catalog command ${describeValue(command.type)}`)
    if (command.type === 'create') return this.#create(command)
    if (command.type === 'reclaim') return this.#checkHosts([command.host]) ?? this.#reclaim(command)
    const group = this.#groups.get(command.group)
    if (group === undefined) return this.missing(command.group)
    switch (command.type) {
      case 'delete':
        this.#deleted.add(group.name)
        return this.#remove(group)
      case 'abandon':
        return command.id === group.id ? this.#remove(group) : null
      case 'place':
        return this.#place({ ...group, policy: command.policy }, command.hosts)
      case 'replan':
        if (command.id !== group.id || command.version !== group.version) return null
        return this.#place({ ...group, policy: { ...group.policy, isPinned: false } }, command.hosts)
      case 'move':
        return this.#move(group, command.from, command.to)
      case 'joined':
        if (command.id !== group.id || command.version !== group.version) return null
        return this.#update(
          { ...group, failure: null },
          group.replicas.map((replica) =>
            withState(
              replica,
              replica.state !== 'leaving' && group.target.includes(replica.host.name) ? 'active' : 'leaving',
            ),
          ),
        )
      case 'failed':
        return command.id === group.id && command.version === group.version
          ? this.#fail(group, command)
          : null
      case 'left':
        return this.#update(
          group,
          group.replicas.filter(({ id }) => !command.replicas.includes(id)),
        )
    }
  }

  snapshot(): Uint8Array {
    const state = {
      nextId: this.#nextId,
      groups: [...this.#groups.values()],
      deleted: [...this.#deleted],
    }
    return encodeText(JSON.stringify(state))
  }

  restore(bytes: Uint8Array): void {
    const state = JSON.parse(decodeText(bytes)) as {
      nextId: number
      groups: Group[]
      deleted: string[]
    }
    const unknown = Object.keys(state).find((key) => !['nextId', 'groups', 'deleted'].includes(key))
    if (unknown !== undefined)
      throw unsupportedFormatError(
        `Cannot restore the catalog: its snapshot has the unknown field ${describeValue(unknown)}`,
      )
    const names = [...this.#groups.keys(), ...state.groups.map(({ name }) => name), ...state.deleted]
    this.#groups = new Map(state.groups.map((group) => [group.name, group]))
    this.#deleted = new Set(state.deleted)
    this.#nextId = state.nextId
    this.#load.clear()
    for (const { replicas } of state.groups) this.#count(replicas, 1)
    for (const name of names) this.#recordChange(name)
  }

  #create({
    group: name,
    hosts,
    policy,
    reuseName,
    isRestored,
  }: Extract<CatalogCommand, { type: 'create' }>): Refusal | null {
    if (this.#groups.has(name))
      return [
        'exists',
        `Group ${name} already exists`,
        isRestored
          ? 'Choose another name, or delete that group first'
          : 'Choose another name, or pass `ifNotExists: true`',
      ]
    // A late retry of the request that created a group must not replace the deleted one with an empty one.
    if (this.#deleted.has(name) && !reuseName) return this.missing(name)
    const refusal = this.#checkHosts(hosts)
    if (refusal !== null) return refusal
    // The first replica campaigns first, so rotating the order spreads the leaders.
    const offset = isRestored ? 0 : this.#groups.size % hosts.length
    const ordered = [...hosts.slice(offset), ...hosts.slice(0, offset)]
    const target = ordered.map((host) => host.name)
    const group = {
      name,
      id: this.#nextId,
      initialMembers: isRestored ? [] : target,
      replicas: [],
      target,
      policy,
      earlierPolicy: policy,
      failure: null,
      version: 0,
    }
    return this.#update(
      group,
      ordered.map((host, i) => this.#newReplica(host, isRestored && i > 0 ? 'joining' : 'active')),
    )
  }

  #remove({ name, replicas }: Group): null {
    this.#count(replicas, -1)
    this.#groups.delete(name)
    this.#recordChange(name)
    return null
  }

  #move(group: Group, from: string, to: HostRef): Refusal | null {
    const { name, target } = group
    const [hasSource, hasDestination] = [target.includes(from), target.includes(to.name)]
    // The request may be a retry.
    if (!hasSource && hasDestination) return null
    if (!hasSource)
      return [
        'not-hosted',
        `Cannot move group ${name} from host ${from}: its hosts are ${target.join(', ')}`,
        'Check `from`',
      ]
    if (hasDestination)
      return [
        'already-hosted',
        `Cannot move group ${name} to host ${to.name}, which already has a replica`,
        'Choose another host',
      ]
    const kept = group.replicas.filter(
      ({ host, state }) => state !== 'leaving' && host.name !== from && target.includes(host.name),
    )
    const policy = { ...group.policy, isPinned: true }
    return this.#place({ ...group, policy }, [...kept.map(({ host }) => host), to])
  }

  #place(group: Group, hosts: readonly HostRef[]): Refusal | null {
    const target = hosts.map(({ name }) => name)
    const added = hosts.filter(
      ({ name }) => !group.replicas.some(({ host, state }) => host.name === name && state !== 'leaving'),
    )
    const refusal = this.#checkHosts(added)
    if (refusal !== null) return refusal
    // A host has at most one replica of a group.
    const busy = added.find(({ id }) => group.replicas.some(({ host }) => host.id === id))
    if (busy !== undefined)
      return [
        'moving',
        `Host ${busy.name} is still removing its earlier replica of group ${group.name}`,
        'Retry when that move is complete',
      ]
    const replicas = group.replicas.map((replica) =>
      replica.state === 'joining' && !target.includes(replica.host.name)
        ? withState(replica, 'leaving')
        : replica,
    )
    return this.#update({ ...group, target }, [
      ...replicas,
      ...added.map((host) => this.#newReplica(host, 'joining')),
    ])
  }

  #fail(
    group: Group,
    { replica, reason, avoidsHost }: Extract<CatalogCommand, { type: 'failed' }>,
  ): Refusal | null {
    const { name } = (group.replicas.find(({ id }) => id === replica) as Replica).host
    const { hosts = [], count = 0 } = group.failure ?? {}
    const failure = {
      replica,
      reason,
      hosts: avoidsHost ? [...hosts.filter((host) => host !== name), name] : hosts,
      count: count + 1,
    }
    const active = group.replicas.filter(({ state }) => state === 'active').map(({ host }) => host)
    // Only leaving replicas have the state, and an empty target would remove them.
    if (active.length === 0) return this.#update({ ...group, failure }, group.replicas)
    return this.#place({ ...group, failure, policy: group.earlierPolicy }, active)
  }

  #reclaim({ host, kept, replaced }: Extract<CatalogCommand, { type: 'reclaim' }>): null {
    const ids = new Set([...kept, ...replaced])
    for (const group of this.#groups.values()) {
      const found = group.replicas.find(({ id, state }) => ids.has(id) && state !== 'leaving')
      if (found === undefined) continue
      const isKept = kept.includes(found.id)
      const changed = isKept ? { ...found, host } : withState(found, 'leaving')
      const replicas = group.replicas.map((replica) => (replica === found ? changed : replica))
      if (!isKept && group.target.includes(host.name)) replicas.push(this.#newReplica(host, 'joining'))
      this.#update(group, replicas)
    }
    return null
  }

  #newReplica(host: HostRef, state: Replica['state']): Replica {
    return { id: this.#nextId++, host, state }
  }

  /** @throws RefusedError if the host has a replica */
  assertUnused(name: string): void {
    for (const group of this.load.has(name) ? this.groups.values() : [])
      if (group.replicas.some(({ host }) => host.name === name))
        throw new RefusedError(
          'host-in-use',
          `Cannot remove host ${name}, which has a replica of group ${group.name} (${this.load.get(name)} in total)`,
        )
  }

  /** @throws RefusedError if a group on that host would have no quorum without it, before or after its current move */
  assertQuorumsWithout(name: string, isUp: (host: HostRef) => boolean): void {
    for (const group of this.groups.values())
      for (const excluded of ['joining', 'leaving']) {
        const hosts = group.replicas.filter(({ state }) => state !== excluded).map(({ host }) => host)
        const others = hosts.filter((host) => host.name !== name)
        if (others.length < hosts.length && 2 * others.filter(isUp).length <= hosts.length)
          throw new RefusedError(
            'quorum-at-risk',
            `Group ${group.name} would have no quorum without host ${name}; move or delete that group first`,
          )
      }
  }

  /**
   * Refuses hosts whose removal precedes this command in the log. The caller saw them as members, but the removal may have
   * been appended since. The leader checks the opposite order, before it appends a removal.
   */
  #checkHosts(hosts: readonly HostRef[]): Refusal | null {
    // A host that is only among the outgoing voters of a joint configuration is about to be removed.
    const { voters, learners, learnersNext } = this.#membership().confState
    const removed = hosts.find(({ id }) => ![voters, learners, learnersNext].some((ids) => ids.includes(id)))
    return removed === undefined
      ? null
      : ['unknown-host', `Host ${removed.name} has just been removed or replaced`, 'See `hosts()`']
  }

  #count(replicas: readonly Replica[], change: 1 | -1): void {
    for (const { host } of replicas) {
      const count = (this.#load.get(host.name) ?? 0) + change
      if (count === 0) this.#load.delete(host.name)
      else this.#load.set(host.name, count)
    }
  }

  #update(group: Group, replicas: readonly Replica[]): null {
    this.#count(group.replicas, -1)
    this.#count(replicas, 1)
    const isReached = replicas.every(
      ({ host, state }) => state === 'leaving' || (state === 'active' && group.target.includes(host.name)),
    )
    const earlierPolicy = isReached ? group.policy : group.earlierPolicy
    this.#groups.set(group.name, { ...group, earlierPolicy, replicas, version: group.version + 1 })
    this.#recordChange(group.name)
    return null
  }

  #recordChange(name: string): void {
    const group = this.#groups.get(name)
    this.#changed.add(name)
    const isSettled = ({ host, state }: Replica): boolean =>
      state === 'active' && group?.target.includes(host.name) === true
    if (group === undefined || group.replicas.every(isSettled)) this.moving.delete(name)
    else this.moving.add(name)
  }
}

/** Returns the names of the hosts that serve a group, in order. */
export function activeHosts({ replicas }: Group): readonly string[] {
  return replicas.flatMap(({ host, state }) => (state === 'active' ? [host.name] : [])).sort()
}

export function refusalToError([reason, problem, fix]: Refusal): GroupError {
  return new GroupError(reason, problem, fix)
}

function withState(replica: Replica, state: Replica['state']): Replica {
  return { ...replica, state }
}
