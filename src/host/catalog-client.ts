/** Reads and changes the catalog through this host's node in the catalog's group. */

import type { CallOptions } from '../node/api/options.ts'
import { type CatalogNode, findMember, membersOf, type RequestContext } from '../node/embedding.ts'
import type { SharedStorage } from '../storage/storage.ts'
import {
  type Catalog,
  type CatalogCommand,
  type Group,
  type HostRef,
  type Refusal,
  refusalToError,
} from './catalog.ts'
import { GroupError } from './errors.ts'

export const catalogLog = '.catalog'

export class CatalogClient {
  /** The catalog's node. */
  readonly member: CatalogNode
  readonly catalog: Catalog

  constructor(member: CatalogNode, catalog: Catalog) {
    this.member = member
    this.catalog = catalog
  }

  /** Waits until the catalog is current. The long default timeout of a move does not apply to this. */
  read({ timeoutMs = this.member.config.timeoutMs, signal }: CallOptions): Promise<unknown> {
    return this.member.reads.barrier('linearizable', this.member.tasks.context(timeoutMs, signal))
  }

  async propose(command: CatalogCommand, context: RequestContext): Promise<void> {
    const refusal = (await this.member.propose(command, context)).result as Refusal | null
    if (refusal !== null) throw refusalToError(refusal)
  }

  findGroup(name: string): Group {
    const group = this.catalog.groups.get(name)
    if (group === undefined) throw refusalToError(this.catalog.missing(name))
    return group
  }

  /** Like {@link CatalogClient.findHost}, for the next target of a group. A host that keeps its replica need not be a member. */
  findHostsOf({ replicas }: Group, names: readonly string[]): readonly HostRef[] {
    return names.map(
      (name) =>
        replicas.find(({ host, state }) => host.name === name && state !== 'leaving')?.host ??
        this.findHost(name),
    )
  }

  findHost(name: string): HostRef {
    const member = findMember(this.member.view.applied.membership, name)
    if (member !== undefined) return { name, id: member.id }
    const names = membersOf(this.member.view.applied.membership).map((host) => host.name)
    throw new GroupError(
      'unknown-host',
      `No host is named ${JSON.stringify(name)}`,
      `Pass one of ${names.join(', ')}`,
    )
  }
}

/** Returns the names of the catalog's logs, oldest first. Each repair of the catalog starts a new one in the same storage. */
export function catalogLogs(storage: SharedStorage): readonly string[] {
  const names = storage.logs().filter((name) => name === catalogLog || name.startsWith(`${catalogLog}.`))
  return names.sort((a, b) => repairsBefore(a) - repairsBefore(b))
}

function repairsBefore(name: string): number {
  return Number(name.slice(catalogLog.length + 1))
}

/** Returns the name of the catalog's log, or of the one that is `ahead` repairs later. */
export function catalogLogName(storage: SharedStorage, ahead = 0): string {
  const repairs = repairsBefore(catalogLogs(storage).at(-1) ?? catalogLog) + ahead
  return repairs === 0 ? catalogLog : `${catalogLog}.${repairs}`
}
