import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { OptionsError, unknownOptionError, redacted } from '../core/errors.ts'
import { memberIds } from '../core/conf-state.ts'
import { isObject } from '../core/validate.ts'
import { systemClock } from '../node/clock.ts'
import { createLog } from '../node/logger.ts'
import { nodeOptionNames, type RaftNodeOptions, resolveNodeOptions } from '../node/options.ts'
import { RaftNode } from '../node/raft-node.ts'
import { inspectLog } from '../recovery/index.ts'
import { MemStorage } from '../storage/mem-storage.ts'
import { TcpTransport } from '../transport/tcp/tcp-transport.ts'
import {
  type DirectoryOptions,
  directoryOptionNames,
  openStorage,
  toWalOptions,
  withAdvanced,
} from './directory.ts'
import { type NetworkOptions, networkOptionNames, resolveAddresses } from './network.ts'
import { TlsLoader } from './tls-files.ts'

/** Options of {@link openNode}. Besides the directory and the network, they are those of `RaftNode.start`. */
export interface OpenNodeOptions<Command, Result, Query = void, QueryResult = never>
  extends
    DirectoryOptions,
    NetworkOptions,
    Omit<
      RaftNodeOptions<Command, Result, Query, QueryResult>,
      'id' | 'bootstrap' | 'storage' | 'transport' | 'mixedCluster' | 'name' | 'members' | 'join'
    > {}

const excluded = new Set(['id', 'bootstrap', 'storage', 'transport', 'mixedCluster', 'name'])
const optionNames = [
  ...directoryOptionNames,
  ...networkOptionNames,
  ...nodeOptionNames().filter((name) => !excluded.has(name)),
]

/**
 * Starts a cluster member that stores its log in `directory` and connects to its peers over TCP. `node.stop()` closes
 * everything, as does a failure of the node.
 *
 * With an empty directory, the node founds a cluster with `members`, joins one through `join`, or without either becomes
 * a single-node cluster that others can join. Later starts resume from the directory, so the same options work every time.
 * A founder resolves without waiting for the others, and a joining node resolves once it is admitted.
 *
 * @example
 * ```ts
 * let total = 0
 * await using node = await openNode({
 *   name: 'app-0',
 *   directory: './data',
 *   members: { 'app-0': '10.0.0.1:7000', 'app-1': '10.0.0.2:7000', 'app-2': '10.0.0.3:7000' },
 *   secret: process.env['CLUSTER_SECRET'],
 *   stateMachine: {
 *     apply: (amount: number) => (total += amount),
 *     snapshot: () => Buffer.from(String(total)),
 *     restore: (bytes) => void (total = Number(Buffer.from(bytes).toString())),
 *   },
 * })
 * const { result } = await node.propose(5)
 * ```
 *
 * @throws OptionsError if an option is invalid
 * @throws TransportError if the port is in use (`ERR_TRANSPORT_LISTEN`), or a non-loopback address is used without
 * `secret` or `tls` (`ERR_TRANSPORT_INSECURE`)
 * @throws WalError if the directory is in use (`ERR_WAL_LOCKED`), belongs to another member or cluster
 * (`ERR_WAL_ID_MISMATCH`), or is damaged
 * @throws JoinError if the node cannot join its cluster
 * @throws StateMismatchError if the database of an on-disk state machine does not match the log
 */
export async function openNode<Command, Result, Query = void, QueryResult = never>(
  options: OpenNodeOptions<Command, Result, Query, QueryResult>,
): Promise<RaftNode<Command, Result, Query, QueryResult>> {
  if (!isObject(options))
    throw new OptionsError('options', 'an object', options, 'Pass at least { name, directory, stateMachine }')
  // The value is omitted because the option may be a misspelled `secret`.
  for (const option in options)
    if (!optionNames.includes(option)) throw unknownOptionError(option, optionNames, redacted)
  const {
    directory,
    cluster,
    wal,
    listen,
    advertise,
    secret,
    tls,
    insecure,
    tcp = {},
    ...nodeOptions
  } = options
  const { name, members, join, logger, clock = systemClock, onStopped } = nodeOptions
  const walOptions = toWalOptions({ name, directory, cluster, wal })
  const log = createLog(name, clock, logger)
  const addresses = resolveAddresses(name, { listen, advertise, members, join, secret, tls, insecure })
  const advertisedPort = addresses.advertise?.port
  if (advertise === undefined && advertisedPort !== undefined && advertisedPort !== addresses.listen.port)
    log(
      'warn',
      `listening on ${listen}, but peers dial ${members?.[name]} from \`members\`; pass \`advertise\` to confirm or change that address`,
    )
  const tlsLoader = tls === undefined ? null : new TlsLoader(tls, walOptions.cluster, name)
  const transport = new TcpTransport(
    withAdvanced('tcp', tcp, {
      ...addresses,
      cluster: walOptions.cluster,
      name,
      secret,
      insecure,
      tls: await tlsLoader?.load(),
      onError: (error: Error, peer: number | null) => void log('warn', error.message, { err: error, peer }),
    }),
  )
  // Invalid options must not leave a directory behind.
  resolveNodeOptions({ ...nodeOptions, transport, storage: new MemStorage() })

  const isNew = !existsSync(walOptions.directory)
  const storage = await openStorage({
    ...walOptions,
    onWarning: (err) => void log('warn', err.message, { err }),
  })
  if (storage.torn !== null)
    log('info', 'discarded an incomplete write at the end of the log', { ...storage.torn })
  const closing = new AbortController()
  void tlsLoader?.watch((credentials) => transport.setTls(credentials), log, closing.signal)
  const close = async (): Promise<void> => {
    closing.abort()
    await transport.stop()
    await storage.close()
  }
  try {
    // A free port on loopback is the default only for a lone node. Peers expect a member at its recorded address.
    if (
      listen === undefined &&
      addresses.advertise === undefined &&
      memberIds(inspectLog(storage).confState).length > 1
    )
      throw new OptionsError(
        'listen',
        'set on a member of a cluster with peers',
        undefined,
        'Pass `listen` or `members`, as at the previous start',
      )
    return await RaftNode.start({
      ...nodeOptions,
      storage,
      transport,
      onStopped: async () => {
        try {
          await close()
        } finally {
          await onStopped?.()
        }
      },
    })
  } catch (error) {
    // A log records its name and cluster, so keeping an unused one would reject a retry with corrected options. A founder
    // keeps its metadata, which its peers may have seen.
    const isFounder = members !== undefined && Object.hasOwn(members, name)
    const isUnused =
      storage.hardState() === null && storage.lastIndex() === 0 && (!isFounder || storage.metadata() === null)
    try {
      await close()
      if (isNew && isUnused) await rm(walOptions.directory, { recursive: true })
    } catch (err) {
      log('warn', 'cannot clean up after the failed start', { err })
    }
    throw error
  }
}
