/**
 * Many Raft groups in one process, on one storage, one transport and one timer. For a durable host on TCP, use `openHost`
 * from `quorate/node`.
 *
 * The API of this entry point may change in a minor release. The data that hosts store is as stable as that of nodes.
 *
 * @example
 * ```ts
 * import { MemNetwork, MemTransport } from 'quorate'
 * import { MemSharedStorage, RaftHost } from 'quorate/host'
 *
 * declare function createRoom(name: string): typeof stateMachine
 *
 * const host = await RaftHost.start({
 *   name: 'a',
 *   storage: new MemSharedStorage(),
 *   transport: new MemTransport(new MemNetwork(), { address: 'a' }),
 *   stateMachine: createRoom,
 * })
 * await host.createGroup('lobby')
 * const lobby = await host.group('lobby')
 * await lobby.propose({ say: 'hello' })
 * await host.stop()
 * ```
 *
 * @experimental
 * @module quorate/host
 */

export { RaftHost, type ReplicaInfo } from './raft-host.ts'
export type { CreateGroupOptions, GroupInfo, MoveOptions } from './group-admin.ts'
export type { HostMetrics } from './host-metrics.ts'
export type { RaftHostOptions } from './options.ts'
export type { DegradedGroup } from './host-health.ts'
export type { HostPeerMetrics } from './link.ts'
export { GroupError } from './errors.ts'
export { MemSharedStorage } from './mem-shared-storage.ts'
export type { SharedStorage } from '../storage/storage.ts'
