/** Carries out the calls that create, delete and move groups, and that remove hosts. `RaftHost` documents them. */

import { argumentError, OptionsError } from '../core/errors.ts'
import { assertInteger } from '../core/validate.ts'
import { OutcomeUnknownError, withoutFix } from '../node/api/errors.ts'
import { assertKnownOptions, type CallOptions } from '../node/api/options.ts'
import {
  callOptionNames,
  type CatalogNode,
  type RequestContext,
  unknownOutcomeError,
} from '../node/embedding.ts'
import type { CatalogClient } from './catalog-client.ts'
import { activeHosts, type Catalog, type CatalogCommand, type Group, type Policy } from './catalog.ts'
import { GroupError } from './errors.ts'
import type { Multiplexer } from './multiplexer.ts'
import { checkGroupName } from './options.ts'
import type { HostObserver, ObservedHosts } from './placement-facts.ts'
import { planReplicas } from './placement.ts'
import type { Replicas } from './replicas.ts'

/** A group, as recorded in the catalog. */
export interface GroupInfo {
  readonly name: string
  /** The hosts whose replicas serve requests, in order of name. */
  readonly hosts: readonly string[]
  /** The hosts that will have the replicas once a move is complete. Equal to `hosts` otherwise. */
  readonly target: readonly string[]
  /** The wanted number of replicas. The group has fewer while there are too few hosts. */
  readonly replicaCount: number
  /** Whether replicas are being added or removed. */
  readonly isMoving: boolean
}

/** Options of {@link RaftHost.createGroup}. */
export interface CreateGroupOptions extends CallOptions {
  /**
   * The names of the hosts that get a replica. A majority of them must be running before the group can elect a leader.
   * @defaultValue this host, and others in different zones with the fewest replicas
   */
  readonly hosts?: readonly string[] | undefined
  /**
   * The wanted number of replicas. While there are fewer hosts, the group is reported as under-replicated, and it grows when
   * they join. Omit it with `hosts`, whose length it then is.
   * @defaultValue 3
   */
  readonly replicaCount?: number | undefined
  /**
   * Whether to succeed, without any change, if the group exists.
   * @defaultValue false
   */
  readonly ifNotExists?: boolean | undefined
  /**
   * Whether to accept the name of a deleted group. The new group is empty, and shares nothing with the old one.
   * @defaultValue false
   */
  readonly reuseName?: boolean | undefined
  /**
   * The output of `RaftNode.backup`, as the initial state. This host restores it, so it must be among `hosts`; the
   * others then copy the state, as in a move, until `isMoving` is false. If the restore fails, the group is not created. After a crash or an
   * OutcomeUnknownError, repeat the call on the same host. The timeout does not apply to reading the backup.
   */
  readonly backup?: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | Uint8Array | undefined
}

/** Options of {@link RaftHost.moveReplica}. */
export interface MoveOptions extends CallOptions {
  /** The host that gives up its replica. It may be down. */
  readonly from: string
  /** The host that gets a replica. */
  readonly to: string
}

const defaultReplicaCount = 3
/** A move copies the state of a group, which may be large. */
export const defaultMoveTimeoutMs = 600_000

export class GroupAdmin {
  readonly #client: CatalogClient
  readonly #member: CatalogNode
  readonly #catalog: Catalog
  readonly #replicas: Replicas
  readonly #multiplexer: Multiplexer
  readonly #observer: HostObserver
  /** The replicas that the creations in progress give each host. The catalog does not count them yet. */
  readonly #pendingLoad = new Map<string, number>()
  /** The name of this host. */
  readonly #name: string

  constructor(client: CatalogClient, replicas: Replicas, multiplexer: Multiplexer, observer: HostObserver) {
    this.#observer = observer
    this.#client = client
    this.#member = client.member
    this.#catalog = client.catalog
    this.#replicas = replicas
    this.#multiplexer = multiplexer
    this.#name = client.member.config.name as string
  }

  async create(name: string, options: CreateGroupOptions): Promise<GroupInfo> {
    checkGroupName(name)
    const context = this.#member.beginRequest(options, [
      ...callOptionNames,
      'hosts',
      'replicaCount',
      'ifNotExists',
      'reuseName',
      'backup',
    ])
    const { ifNotExists = false, reuseName = false, backup } = options
    // A Node.js stream that fails before it is read would crash the process. Reading it reports the error.
    const stream = backup as { on?: (event: 'error', listener: () => void) => unknown } | undefined
    stream?.on?.('error', () => {})
    for (const [option, value] of Object.entries({ ifNotExists, reuseName }))
      if (typeof value !== 'boolean') throw new OptionsError(option, 'true or false', value)
    if (ifNotExists && backup !== undefined)
      throw new OptionsError('ifNotExists', 'omitted with `backup`', ifNotExists)
    if (options.hosts !== undefined && options.replicaCount !== undefined)
      throw new OptionsError('replicaCount', 'omitted with `hosts`', options.replicaCount)
    const { replicaCount = defaultReplicaCount } = options
    const policy = options.hosts === undefined ? policyOfCount(replicaCount) : policyOfHosts(options.hosts)
    await this.#member.reads.barrier('linearizable', context)
    this.#replicas.markCatalogCurrent()
    const existing = this.#catalog.groups.get(name)
    if (existing !== undefined && ifNotExists) return this.describe(existing)
    if (existing !== undefined && backup !== undefined && this.#replicas.awaitsRestore(existing))
      return this.#restore(existing, backup)
    const isRestored = backup !== undefined
    const names = options.hosts ?? this.#planCreation(policy, isRestored)
    if (isRestored && !names.includes(this.#name))
      throw new OptionsError('hosts', `a list that includes ${this.#name}, which restores the backup`, names)
    const hosts = (isRestored ? [...new Set([this.#name, ...names])] : names).map((host) =>
      this.#client.findHost(host),
    )
    // If that join is given up, a group that needs the host for a quorum can never replace it.
    const joining = hosts.find(({ id }) => !this.#member.view.hasJoined(id))
    if (joining !== undefined)
      throw new GroupError(
        'unknown-host',
        `Cannot create group ${name} on host ${joining.name}, which has not finished joining the cluster`,
        'Retry once that host has started, or choose another',
      )
    this.#addPendingLoad(names, 1)
    try {
      await this.#client
        .propose({ type: 'create', group: name, hosts, policy, reuseName, isRestored }, context)
        .finally(() => this.#addPendingLoad(names, -1))
    } catch (error) {
      const reason = error instanceof GroupError ? error.reason : null
      // The caller has not chosen the host that was removed in the meantime.
      if (reason === 'unknown-host' && options.hosts === undefined) return this.create(name, options)
      if (!ifNotExists || reason !== 'exists') throw error
      return this.describe(this.#client.findGroup(name))
    }
    const group = this.#client.findGroup(name)
    return isRestored ? this.#restore(group, backup) : this.describe(group)
  }

  async delete(name: string, options: CallOptions): Promise<void> {
    checkGroupName(name)
    const context = this.#member.beginRequest(options)
    await this.#client.propose({ type: 'delete', group: name }, context).catch((error: unknown) => {
      if (!(error instanceof GroupError && error.reason === 'deleted')) throw error
    })
    await this.#member.tasks.race(this.#replicas.synchronize(name), context, (cancellation) =>
      unknownOutcomeError(`Group ${name} is deleted, and its replica was told to stop`, cancellation),
    )
  }

  async moveReplica(name: string, options: MoveOptions): Promise<GroupInfo> {
    checkGroupName(name)
    const context = this.#member.beginRequest(
      options,
      [...callOptionNames, 'from', 'to'],
      defaultMoveTimeoutMs,
    )
    const { from, to } = options
    if (typeof from !== 'string') throw new OptionsError('from', 'the name of a host', from)
    if (typeof to !== 'string' || to === from)
      throw new OptionsError('to', 'the name of a host other than `from`', to)
    await this.#client.read(options)
    // Otherwise a misspelled `from` could pass for a move that is complete.
    if (!this.#client.findGroup(name).target.includes(from)) this.#client.findHost(from)
    return this.#move({ type: 'move', group: name, from, to: this.#client.findHost(to) }, context)
  }

  async setReplicas(
    name: string,
    wanted: readonly string[] | number,
    options: CallOptions,
  ): Promise<GroupInfo> {
    checkGroupName(name)
    const policy = typeof wanted === 'number' ? policyOfCount(wanted) : policyOfHosts(wanted)
    const context = this.#member.beginRequest(options, callOptionNames, defaultMoveTimeoutMs)
    await this.#client.read(options)
    if (typeof wanted !== 'number') {
      const hosts = wanted.map((host) => this.#client.findHost(host))
      return this.#move({ type: 'place', group: name, hosts, policy }, context)
    }
    const group = this.#client.findGroup(name)
    const observed = this.#observe()
    const plan = planReplicas(
      { ...this.#observer.describe({ ...group, policy }, observed), mayRetry: true },
      observed,
    )
    const hosts = this.#client.findHostsOf(group, plan.type === 'place' ? plan.hosts : group.target)
    return this.#move({ type: 'place', group: name, hosts, policy }, context)
  }

  async changeVoters(
    change: { readonly voterCount: number } | { readonly promote: string },
    options: CallOptions,
  ): Promise<void> {
    assertKnownOptions('change', change, ['voterCount', 'promote'])
    if (!('promote' in change)) assertInteger('voterCount', change.voterCount, 1)
    const context = this.#member.beginRequest(options)
    await this.#member.reads.barrier('linearizable', context)
    const resolved = 'promote' in change ? { promote: this.#client.findHost(change.promote).id } : change
    await this.#member.admin.changeMembership(resolved, null, context)
  }

  async removeHost(name: string, options: CallOptions): Promise<void> {
    const context = this.#member.beginRequest(options)
    await this.#member.reads.barrier('linearizable', context)
    const { id } = this.#client.findHost(name)
    // The leader checks this too, but it pauses all proposals of the catalog to do so.
    this.#catalog.assertUnused(name)
    await this.#member.admin.changeMembership({ remove: id }, null, context)
  }

  async #restore({ name, id }: Group, backup: NonNullable<CreateGroupOptions['backup']>): Promise<GroupInfo> {
    try {
      await this.#replicas.restore(name, id, backup)
      return this.describe(this.#client.findGroup(name))
    } catch (error) {
      const context = this.#member.tasks.context(this.#member.config.timeoutMs)
      await this.#client.propose({ type: 'abandon', group: name, id }, context).catch((err: unknown) =>
        this.#member.config.log(
          'error',
          `cannot undo the failed restore; delete the group: ${withoutFix(err)}`,
          {
            group: name,
            err,
          },
        ),
      )
      throw error
    }
  }

  /** Records a new target, and waits until the replicas match it. */
  async #move(
    command: Extract<CatalogCommand, { type: 'place' | 'move' }>,
    context: RequestContext,
  ): Promise<GroupInfo> {
    const { group: name } = command
    const earlier = this.#client.findGroup(name).failure
    const newFailure = (): string | null => {
      const failure = this.#catalog.groups.get(name)?.failure ?? null
      return failure === null || (failure.replica === earlier?.replica && failure.count === earlier.count)
        ? null
        : failure.reason
    }
    await this.#client.propose(command, context)
    await this.#member.tasks.until(
      () => !this.#catalog.moving.has(name),
      context,
      ({ message, cause }) =>
        new OutcomeUnknownError(
          `The move of group ${name} is not complete: ${newFailure() ?? message}`,
          cause,
          null,
          'It continues in the background; repeat the call to wait for it',
        ),
    )
    const info = this.describe(this.#client.findGroup(name))
    const { hosts } = info
    const isReached =
      command.type === 'move'
        ? hosts.includes(command.to.name) && !hosts.includes(command.from)
        : hosts.length === command.hosts.length && command.hosts.every((host) => hosts.includes(host.name))
    if (isReached) return info
    if (newFailure() !== null)
      throw new GroupError(
        'move-failed',
        `Cannot move group ${name}, which stays on hosts ${hosts.join(', ')}: ${newFailure()}`,
        'Correct the cause and repeat the call, or choose another host',
      )
    throw new OutcomeUnknownError(
      `Another request or a repair has moved group ${name} to hosts ${hosts.join(', ')}`,
      undefined,
      null,
      'Check `groups()`',
    )
  }

  /** The group gets a replica on this host if possible, so that `group` finds it here. */
  #planCreation(policy: Policy, isRestored: boolean): readonly string[] {
    const { view } = this.#member
    const members = [...this.#observe().values()].filter(({ id }) => id !== null && view.hasJoined(id))
    const index = members.findIndex(({ name }) => name === this.#name)
    const self = members[index]
    if (self === undefined) return [this.#name]
    // Hosts that create groups at the same time see the same loads. Each prefers the hosts that follow it.
    const hosts = new Map(
      [...members.slice(index), ...members.slice(0, index)].map((host) => [host.name, host]),
    )
    for (const host of hosts.values()) host.load += this.#pendingLoad.get(host.name) ?? 0
    const target = isRestored || (self.state === 'serving' && !self.isLeaving) ? [self.name] : []
    const plan = planReplicas({ ...policy, target, replicas: [], failedOn: [], mayRetry: false }, hosts)
    if (plan.type !== 'place') return [self.name]
    // The other replicas of a restored group are added by a move, which a host that is down would make fail.
    return plan.hosts.filter(
      (name) => !isRestored || name === self.name || hosts.get(name)?.state === 'serving',
    )
  }

  #observe(): ObservedHosts {
    return this.#observer.observe((name) => this.#multiplexer.isReachable(name))
  }

  #addPendingLoad(names: readonly string[], change: 1 | -1): void {
    for (const name of names) {
      const count = (this.#pendingLoad.get(name) ?? 0) + change
      if (count === 0) this.#pendingLoad.delete(name)
      else this.#pendingLoad.set(name, count)
    }
  }

  describe(group: Group): GroupInfo {
    const { name, target, policy } = group
    return {
      name,
      hosts: activeHosts(group),
      target: target.toSorted(),
      replicaCount: policy.replicaCount,
      isMoving: this.#catalog.moving.has(name),
    }
  }
}

function policyOfCount(replicaCount: number): Policy {
  assertInteger('replicaCount', replicaCount, 1)
  return { replicaCount, isPinned: false }
}

function policyOfHosts(hosts: readonly string[]): Policy {
  const names: unknown = hosts
  const isValid = Array.isArray(names) && names.length > 0 && names.every((name) => typeof name === 'string')
  if (!isValid || new Set(hosts).size < hosts.length)
    throw argumentError(
      `Expected one or more distinct host names, got ${JSON.stringify(hosts)}`,
      'See `hosts()`',
      hosts,
    )
  return { replicaCount: hosts.length, isPinned: true }
}
