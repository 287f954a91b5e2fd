/** Starts the catalog's node, and creates the parts of a host, each from those before it. */

import { OptionsError } from '../core/errors.ts'
import type { Health } from '../node/api/health.ts'
import type { Member } from '../node/api/members.ts'
import { type CatalogNode, type Embedding, emptyMembership, startCatalogNode } from '../node/embedding.ts'
import { Balancer } from './balancer.ts'
import { CatalogClient, catalogLogName } from './catalog-client.ts'
import { Catalog, type HostRef } from './catalog.ts'
import type { HostConfig } from './config.ts'
import { GroupAdmin } from './group-admin.ts'
import { GroupLookup } from './group-lookup.ts'
import { HostHealth } from './host-health.ts'
import { HostTicker } from './host-ticker.ts'
import { MoveWatchdog } from './move-watchdog.ts'
import { Mover } from './mover.ts'
import { Multiplexer } from './multiplexer.ts'
import { type AnyHostOptions, resolveHostOptions } from './options.ts'
import { HostObserver } from './placement-facts.ts'
import { Readiness } from './readiness.ts'
import { Reclaimer } from './reclaimer.ts'
import { Replicas } from './replicas.ts'
import { Rereplicator } from './rereplicator.ts'

export interface HostParts {
  readonly config: HostConfig
  readonly multiplexer: Multiplexer
  readonly catalog: Catalog
  /** The catalog's node. */
  readonly member: CatalogNode
  readonly client: CatalogClient
  readonly replicas: Replicas
  readonly balancer: Balancer
  readonly observer: HostObserver
  readonly health: HostHealth
  readonly admin: GroupAdmin
  readonly lookup: GroupLookup
  /** The parts that act on the catalog. They are ticked in this order, once it is current. */
  readonly periodic: readonly { tick(): void }[]
}

export async function startParts(input: AnyHostOptions, embedding: Embedding): Promise<HostParts> {
  const resolved = resolveHostOptions(input)
  const startedAt = resolved.replica.clock.now()
  const multiplexer = new Multiplexer(resolved.replica)
  const { maxMessageBytes } = multiplexer
  if (resolved.replica.maxCommandBytes + 2048 > maxMessageBytes)
    throw new OptionsError(
      'maxCommandBytes',
      `less than ${maxMessageBytes - 2048}, to fit in a batch`,
      resolved.replica.maxCommandBytes,
    )
  let applier = { membership: emptyMembership }
  let host: HostParts | null = null
  const catalog = new Catalog(() => applier.membership)
  const catalogConfig = {
    ...resolved.catalog,
    maxMessageBytes,
    stateMachine: catalog,
    storage: embedding.rejoin?.storage ?? input.storage.log(catalogLogName(input.storage)),
    transport: multiplexer.catalogTransport(),
    environmentHealth: (): Health => (host === null ? 'starting' : host.health.value),
    canEvict: ({ name }: Member) => !catalog.load.has(name),
    assertCanRemove(name: string, isRevoked: boolean): void {
      const isUp = ({ id }: HostRef): boolean =>
        host !== null && (id === host.member.config.id || host.member.view.isActive(id))
      if (isRevoked) catalog.assertQuorumsWithout(name, isUp)
      else catalog.assertUnused(name)
    },
  }
  const member = await startCatalogNode(catalogConfig, input, embedding, (assigned, parts) => {
    applier = parts.applier
    // The followers act on each entry, so they should learn soon that it is committed.
    parts.events.listen('on', 'applied', () => parts.loop.setRate('every-tick'))
    return new HostTicker(assigned, parts)
  })
  const config = {
    ...resolved.replica,
    maxMessageBytes,
    agreedVersion: () => member.view.applied,
    agreedTime: member.agreedTime,
  }
  const client = new CatalogClient(member, catalog)
  const replicas = new Replicas(input, config, catalog, multiplexer, member)
  member.onVersionActivated(() => replicas.followVersion())
  const balancer = new Balancer(member, replicas, multiplexer)
  const mover = new Mover(client, replicas, multiplexer)
  const observer = new HostObserver(client)
  const readiness = new Readiness(client, replicas, observer, balancer, { log: config.log, startedAt })
  host = {
    config,
    multiplexer,
    catalog,
    member,
    client,
    replicas,
    balancer,
    observer,
    health: new HostHealth(member, catalog, replicas, observer, readiness),
    admin: new GroupAdmin(client, replicas, multiplexer, observer),
    lookup: new GroupLookup(client, replicas),
    periodic: [
      new Reclaimer(client, replicas, balancer),
      mover,
      new MoveWatchdog(client, replicas, mover, config.stalledMoveTimeoutMs),
      new Rereplicator(client, observer, balancer, config),
      readiness,
    ],
  }
  return host
}
