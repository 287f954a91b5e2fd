/** The checks of the catalog: the invariants of Raft for its log, and the equality of all its copies. */

import { decodeText } from '../../../codec/bytes.ts'
import { isMember } from '../../../core/conf-state.ts'
import type { Raft } from '../../../core/raft/state.ts'
import type { Entry, LogIndex, NodeId } from '../../../core/types.ts'
import { Catalog, type CatalogCommand } from '../../../host/catalog.ts'
import type { StateObserver } from '../../../node/api/internals.ts'
import type { Cluster } from '../../../node/cluster/cluster-record.ts'
import { readMetadata } from '../../../node/cluster/metadata.ts'
import { emptyMembership } from '../../../node/state/membership.ts'
import type { Envelope } from '../../../node/state/envelope.ts'
import type { SystemState } from '../../../node/state/system-state.ts'
import type { AsyncStorage } from '../../../storage/storage.ts'
import type { Application } from '../application.ts'
import { describe, showDifference } from '../describe.ts'
import { imageOf } from '../disk.ts'
import { haveSameOrigin, History } from '../history.ts'
import type { World } from '../world.ts'

const getterNames = Object.entries(Object.getOwnPropertyDescriptors(Catalog.prototype)).flatMap(
  ([name, property]) => ('get' in property ? (name as keyof Catalog) : []),
)

/** What a copy of the catalog must be after an entry. */
interface Expectation {
  readonly text: string
  /** The highest replica id so far, and the number of group names so far. */
  readonly lastId: NodeId
  readonly names: number
}

/** The history of one catalog, with a reference copy that applies every command and never restores a snapshot. */
export class CatalogHistory extends History {
  readonly #world: World
  #membership = emptyMembership
  readonly #reference = new Catalog(() => this.#membership)
  readonly #names = new Set<string>()
  #lastId: NodeId = 0
  #latest: Expectation
  readonly #expected = new Map<LogIndex, Expectation>()

  constructor(world: World, app: Application, cluster: Cluster) {
    super(world, app, cluster, false)
    this.#world = world
    this.#latest = this.#expect()
    this.#expected.set(1, this.#latest)
  }

  /** The groups after the latest command that any host has applied. */
  get groups(): Catalog['groups'] {
    return this.#reference.groups
  }

  /** @param commands - the commands of the entry, which `catalog` has applied */
  applied(
    label: string,
    { index, membership }: SystemState,
    catalog: Catalog,
    commands: readonly CatalogCommand[],
  ): void {
    if (!this.#expected.has(index)) {
      this.#membership = membership
      for (const command of commands) this.#reference.apply(command)
      if (commands.length > 0) this.#latest = this.#expect()
      this.#expected.set(index, this.#latest)
      if (commands.length > 0) this.#checkSnapshot(index)
    }
    if (commands.length > 0) this.compare(label, index, catalog)
  }

  compare(label: string, index: LogIndex, catalog: Catalog): void {
    const expected = this.#expected.get(index)
    if (expected === undefined)
      this.#world.violated(
        'StateMachineSafety',
        `${label} has the state at index ${index}, which nobody has applied`,
      )
    const text = this.#describe(catalog, expected)
    if (text !== expected.text)
      this.#world.violated(
        'SystemState',
        `${label} differs at index ${index} from a copy that has applied every command` +
          showDifference(['expected', expected.text], ['actual', text]),
      )
  }

  /** The hosts restore only a few of the catalog's states, and an omission may show in only one, such as that after a deletion. */
  #checkSnapshot(index: LogIndex): void {
    const copy = new Catalog(() => this.#membership)
    copy.restore(this.#reference.snapshot())
    this.compare('a catalog that is restored from a snapshot', index, copy)
  }

  #expect(): Expectation {
    for (const { name, replicas } of this.#reference.groups.values()) {
      this.#names.add(name)
      this.#lastId = Math.max(this.#lastId, ...replicas.map(({ id }) => id))
    }
    const probes = { lastId: this.#lastId, names: this.#names.size }
    return { ...probes, text: this.#describe(this.#reference, probes) }
  }

  /** The snapshot cannot reveal a private field that it omits, so this also asks about the ids and names of the past. */
  #describe(catalog: Catalog, { lastId, names }: Omit<Expectation, 'text'>): string {
    const refusals = [...this.#names].slice(0, names).map((name) => `${name} ${catalog.missing(name)[0]}`)
    const answers = [catalog.hasAssigned(lastId), catalog.hasAssigned(lastId + 1), refusals]
    const getters = getterNames.map((name) => catalog[name])
    return `${describe([answers, catalog, getters])} ${decodeText(catalog.snapshot())}`
  }
}

interface Catalogs {
  readonly world: World
  readonly app: Application
  readonly catalogs: CatalogHistory[]
  /** The ids with which each host has started, oldest first, by number. */
  readonly hostIds: Map<number, readonly NodeId[]>
}

/** The catalog's node in one process. */
export class ObservedCatalog implements StateObserver<SystemState> {
  /** `null` until the node has a core. */
  history: CatalogHistory | null = null
  readonly #owner: Catalogs
  readonly #node: { readonly id: NodeId }
  readonly #label: string
  readonly #catalog: Catalog
  readonly #log: AsyncStorage
  /** The commands of the entry that is being applied. */
  readonly #commands: CatalogCommand[] = []

  constructor(
    owner: Catalogs,
    host: number,
    node: { readonly id: NodeId },
    catalog: Catalog,
    log: AsyncStorage,
  ) {
    this.#node = node
    this.#owner = owner
    this.#label = `the catalog of host ${host}`
    this.#catalog = catalog
    this.#log = log
    const apply = catalog.apply.bind(catalog)
    catalog.apply = (command) => {
      this.#commands.push(structuredClone(command))
      return apply(command)
    }
  }

  get id(): NodeId {
    return this.#node.id
  }

  /** Attaches the checkers to a new core of the node. */
  attach(core: Raft): void {
    const image = imageOf(this.#log)
    this.history = this.#storedHistory
    this.history?.storages.set(this.id, image)
    this.history?.logs.started(this.id, image, core.appliedConfig, core.log.applied)
  }

  executed(envelope: Envelope, state: SystemState): void {
    this.#storedHistory?.system.executed(envelope, state, false)
  }

  applied(entry: Entry, state: SystemState): void {
    const history = this.#storedHistory as CatalogHistory
    history.system.applied(this.#label, entry, state)
    history.applied(this.#label, state, this.#catalog, this.#commands.splice(0))
    this.#checkPlacement(state)
    const { confIndex, confState, evicted } = state.membership
    if (confIndex === entry.index) history.configured(this.id, confIndex, confState, [...evicted.keys()])
  }

  loaded(state: SystemState): void {
    this.#storedHistory?.system.loaded(this.#label, state)
    this.#storedHistory?.compare(`${this.#label}, restored from a snapshot,`, state.index, this.#catalog)
    if (state.index > 1)
      this.#owner.world.cover(
        this.history === null ? 'catalog restored at a start' : 'catalog snapshot installed',
      )
  }

  /** Only a host that is revoked, or has come back under a new id, may leave replicas behind. */
  #checkPlacement({ index, membership }: SystemState): void {
    const ids = new Set(Array.from(this.#owner.hostIds.values(), (all) => all.at(-1)))
    for (const { name, replicas } of this.#catalog.groups.values())
      for (const { host } of replicas)
        if (
          !isMember(membership.confState, host.id) &&
          ids.has(host.id) &&
          !membership.revoked.has(host.name)
        )
          this.#owner.world.violated(
            'GroupLifecycle',
            `at index ${index}, ${name} has a replica on ${host.name}, which has been removed`,
          )
  }

  get #storedHistory(): CatalogHistory | null {
    if (this.history !== null) return this.history
    const { world, app, catalogs } = this.#owner
    const cluster = readMetadata(this.#log, {})?.cluster ?? null
    if (cluster === null) return null
    const known = catalogs.find((history) => haveSameOrigin(history.cluster, cluster))
    return known ?? (catalogs[catalogs.push(new CatalogHistory(world, app, cluster)) - 1] as CatalogHistory)
  }
}
