import { MemSharedStorage } from '../host/mem-shared-storage.ts'
import { hostOptionNames, type RaftHostOptions, resolveHostOptions } from '../host/options.ts'
import type { RaftHost } from '../host/raft-host.ts'
import type { Machines, Uninferred } from '../machines/definition.ts'
import { expandMachines, type MachineHost, type MachineNode, type WithMachines } from '../machines/options.ts'
import { SharedWal } from '../storage/wal/index.ts'
import type { DirectoryOptions } from './directory.ts'
import type { NetworkOptions } from './network.ts'
import { openMember } from './open-member.ts'
import { hostKind, type MemberKind } from './repair.ts'

/** Options of {@link openHost}. Besides the directory and the network, they are those of `RaftHost.start`. */
export interface OpenHostOptions<Command, Result, Query = void, QueryResult = never>
  extends
    DirectoryOptions,
    NetworkOptions,
    Omit<
      RaftHostOptions<Command, Result, Query, QueryResult>,
      'storage' | 'transport' | 'name' | 'members' | 'join' | 'random'
    > {}

/**
 * Starts a host for many groups, with one log in `directory` and one TCP port. It bootstraps or joins a cluster of hosts as
 * {@link openNode} does, and fails in the same ways. `host.stop()` closes everything, as does a failure of the host.
 *
 * @example
 * ```ts
 * import { map } from 'quorate/machines'
 * import { openHost } from 'quorate/node'
 *
 * const host = await openHost({
 *   name: 'app-0',
 *   directory: './data',
 *   members: { 'app-0': '10.0.0.1:7100', 'app-1': '10.0.0.2:7100', 'app-2': '10.0.0.3:7100' },
 *   secret: process.env['CLUSTER_SECRET'],
 *   machines: { settings: map<string>() },
 * })
 * // The other hosts may start much later.
 * await host.createGroup('tenant-42', { ifNotExists: true, timeoutMs: Infinity })
 * const tenant = await host.group('tenant-42')
 * await tenant.machines.settings.set('name', 'Acme')
 * ```
 * @experimental
 */
export function openHost<Command, Result, Query = void, QueryResult = never>(
  options: OpenHostOptions<Command, Result, Query, QueryResult>,
): Promise<RaftHost<Command, Result, Query, QueryResult>>
/**
 * Starts a host on which every group has these `machines`. The node of a group exposes them as `node.machines`.
 * @experimental
 */
export function openHost<M extends Machines>(
  options: WithMachines<Omit<OpenHostOptions<never, never>, 'onReplicaStarted'>, M> & {
    /** See {@link RaftHostOptions.onReplicaStarted}. */
    readonly onReplicaStarted?: ((group: string, node: MachineNode<Uninferred<M>>) => void) | undefined
  },
): Promise<MachineHost<M>>
export async function openHost<Command, Result, Query, QueryResult>(
  input: unknown,
): Promise<RaftHost<Command, Result, Query, QueryResult>> {
  const options = expandMachines(input, 'host') as OpenHostOptions<Command, Result, Query, QueryResult>
  return openMember(options, {
    optionNames: hostOptionNames(),
    validate: (resolved) => resolveHostOptions({ ...resolved, storage: new MemSharedStorage() } as never),
    openStorage: (walOptions) => SharedWal.open(walOptions),
    kind: (resolved): MemberKind<SharedWal, RaftHost<Command, Result, Query, QueryResult>> =>
      hostKind(resolved),
  })
}
