/** Opens the log and the transport of a node, and closes them when it stops or fails to start. */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isRaftError, OptionsError, unknownOptionError, redacted } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { integrationOf } from '../../cluster/api/integration.ts'
import type { RaftNodeOptions } from '../../cluster/api/options.ts'
import { nodeOptionNames, resolveNodeOptions } from '../../cluster/api/resolve-options.ts'
import type { Embedding } from '../../cluster/operations/start.ts'
import { isEmpty } from '../../cluster/peers/identity/metadata.ts'
import { RaftNode } from '../../cluster/raft-node.ts'
import { isDurable } from '../../common/api/state-machine.ts'
import { createLog, type Log } from '../../common/diagnostics/logger.ts'
import { systemClock } from '../../common/time/clock.ts'
import { machineNamesOf } from '../../machines/machine-set.ts'
import { nodeFileSystem } from '../../storage/fs/node-fs.ts'
import { runAsync } from '../../storage/fs/steps.ts'
import { MemStorage } from '../../storage/mem-storage.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import type { WalOptions } from '../../storage/wal/wal-options.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import { TcpTransport } from '../../transport/tcp/tcp-transport.ts'
import { TlsLoader } from '../../transport/tcp/tls-files.ts'
import { reportFailingLinks } from '../admin/failing-links.ts'
import { AdminService } from '../admin/service.ts'
import { PermissionTable } from '../clients/permission-table.ts'
import { Permissions } from '../clients/permissions.ts'
import { serveClients } from '../clients/serve-clients.ts'
import type { MemberHandle } from '../member-handle.ts'
import {
  type DirectoryOptions,
  directoryOptionNames,
  openStorage,
  toWalOptions,
  withAdvanced,
} from './directory.ts'
import { defaultMaxDataBytes } from './heap.ts'
import { readRecord, recordFile } from './member-record.ts'
import {
  hasRemoteAddress,
  isRemoteAddress,
  type NetworkOptions,
  tcpOptionNames,
  resolveAddresses,
} from './network.ts'
import { checkPersistence } from './persistence.ts'
import { PortlessTransport } from './portless-transport.ts'
import { MemberDirectory } from './repair.ts'
import { replacedDataIn } from './replaced-data.ts'
import { hasOwnDisk } from './set-aside.ts'
import { watchDirectory } from './watch-directory.ts'

type NodeOptions = RaftNodeOptions<never, unknown, never, unknown>

export type MemberOptions = DirectoryOptions &
  NetworkOptions &
  Omit<NodeOptions, 'storage' | 'transport'> & { readonly disposable?: boolean | undefined }

const excluded = new Set(['id', 'bootstrap', 'storage', 'name', 'random'])

export async function openMember(options: MemberOptions): Promise<RaftNode<never, unknown, never, unknown>> {
  checkOptionNames(options)
  const { name, directory, cluster, wal, members, logger, clock = systemClock, onStopped } = options
  const walOptions = toWalOptions({ name, directory, cluster, wal })
  const log = createLog(name, clock, logger)
  const table = toPermissionTable(options)
  const permissions = table === null ? null : new Permissions(table, name, clock, log)
  const handle: MemberHandle = { member: null, node: null }
  const settings = { permissions: table?.toJSON(), warnings: [] as string[] }
  const admin = new AdminService(name, options.admin ?? true, handle, settings, log)
  const network = await createNetwork(options, walOptions, log, (tcp) => {
    tcp.setAdminHandler(admin.handler)
    tcp.setClientHandler(serveClients(handle, tcp, permissions))
  })
  const { transport } = network

  // Invalid options must not leave a directory behind, so they are checked before the log is opened.
  const startOptions = toStartOptions(options, transport)
  const { effects } = integrationOf(options.stateMachine)
  const maxDataBytes =
    options.maxDataBytes ?? (effects === null ? undefined : defaultMaxDataBytes(effects.maxHistoryBytes()))

  const warning = checkPersistence(options, walOptions, network.isRemote)
  if (warning !== null) {
    settings.warnings.push(warning)
    log('warn', warning)
  }

  const isNewDirectory = !existsSync(walOptions.directory)
  const closing = new AbortController()
  const close = async (): Promise<void> => {
    closing.abort()
    try {
      await Promise.all([transport.stop(), network.adminPort?.stop()])
    } finally {
      await data.close()
    }
  }
  const closeAndNotify = async (): Promise<void> => {
    try {
      await close()
    } finally {
      await onStopped?.()
    }
  }

  const { fileSystem = nodeFileSystem } = walOptions
  // Reassigned at each open, because a repair opens another log.
  let hasLostDirectory = (): boolean => false
  const data = new MemberDirectory({
    path: walOptions.directory,
    name,
    fileSystem,
    hasOwnDisk,
    log,
    async open() {
      const onWarning = (err: Error): void => void log('warn', err.message, { err })
      const storage = await openStorage({ ...walOptions, onWarning })
      hasLostDirectory = () => storage.hasLostDirectory()
      if (storage.torn !== null)
        log('info', 'discarded an incomplete write at the end of the log', { ...storage.torn })
      return storage
    },
  })

  // Not set by a rejoin, because its log replaces data that must be kept.
  let opened = null as OpenedLog | null
  const start = (storage: AsyncStorage, { rejoin, onStarted }: Embedding) => {
    if (rejoin === null) opened = { storage, wasBlank: contentsOf(storage) === 'nothing' }
    const embedding: Embedding = {
      rejoin,
      startsRevisionsFromTime: true,
      replacedData: replacedDataIn(dirname(walOptions.directory), fileSystem, log),
      onStarted(node) {
        handle.node = node
        watchDirectory(node, walOptions.directory, () => hasLostDirectory())
        if (network.tcp !== undefined) reportFailingLinks(node, network.tcp)
        onStarted(node)
      },
    }
    return RaftNode.embed({ ...startOptions, maxDataBytes, storage, onStopped: closeAndNotify }, embedding)
  }

  network.watchTls?.(closing.signal)
  try {
    await network.adminPort?.startForAdmin()
    handle.member = await data.start(start)
    return handle.member
  } catch (error) {
    const shouldDelete =
      opened !== null &&
      shouldDeleteLog({
        isNewDirectory,
        wasBlank: opened.wasBlank,
        contents: contentsOf(opened.storage),
        isInitialMember: Object.hasOwn(members ?? {}, name),
        hasOnDiskState: isDurable(options.stateMachine),
        hasFailedToListen: isRaftError(error) && error.code === 'ERR_TRANSPORT_LISTEN',
      })
    try {
      await close()
      if (shouldDelete) await rm(walOptions.directory, { recursive: true })
    } catch (err) {
      log('warn', 'cannot clean up after the failed start', { err })
    }
    throw error
  }
}

/**
 * Returns a copy that lets the caller reuse its object while the node is still starting. A spread would lose
 * the options that are inherited or are getters of a class, such as `secret`.
 */
export function copyOptions(options: unknown): unknown {
  if (!isObject(options)) return options
  const values = options as Record<string, unknown>
  const names = new Set([...memberOptionNames(), 'machines'].filter((name) => values[name] !== undefined))
  // Unknown options are copied too, so that they are refused.
  for (const name in options) names.add(name)
  return Object.fromEntries([...names].map((name) => [name, copyOption(name, values[name])]))
}

/** The options that are objects of further options. Other objects, such as a logger, keep their identity. */
const optionGroups = new Set([
  'members',
  'wal',
  'tcp',
  'tcp.backoff',
  'autopilot',
  'snapshots',
  'codecs',
  'raft',
])

/** The options that are lists. A state machine can be an array too, and must keep its identity. */
const optionLists = new Set(['join', 'secret'])

function copyOption(path: string, value: unknown): unknown {
  if (optionLists.has(path) && Array.isArray(value)) return [...(value as unknown[])]
  // A Map is left to be refused. Its copy would be an empty object, which is valid.
  if (!optionGroups.has(path) || !isObject(value) || Symbol.iterator in value) return value

  const copy: Record<string, unknown> = {}
  for (let owner: object | null = value; owner !== null; owner = Reflect.getPrototypeOf(owner)) {
    // The getters of Object.prototype are not options. Examples are `__proto__` and chai's `should`.
    const isRoot = Reflect.getPrototypeOf(owner) === null
    for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      const isOption = property.enumerable === true || ('get' in property && !isRoot)
      if (isOption) copy[name] = copyOption(`${path}.${name}`, Reflect.get(value, name))
    }
  }
  return copy
}

function memberOptionNames(): readonly string[] {
  return [
    ...directoryOptionNames,
    'disposable',
    ...tcpOptionNames,
    ...nodeOptionNames().filter((name) => !excluded.has(name)),
  ]
}

function checkOptionNames(options: MemberOptions): void {
  const optionNames = memberOptionNames()
  if (!isObject(options))
    throw new OptionsError('options', 'an object', options, 'Pass at least { name, directory, stateMachine }')
  // The value is omitted because the option may be a misspelled `secret`.
  for (const option in options)
    if (!optionNames.includes(option)) throw unknownOptionError(option, optionNames, redacted)
}

/** @throws OptionsError if the option `permissions` is invalid, or would protect nothing */
function toPermissionTable({ permissions, tls, stateMachine }: MemberOptions): PermissionTable | null {
  if (permissions === undefined) return null
  if (tls === undefined) {
    const fix =
      'Only a certificate proves the name of a client. See quorate-raft/docs/guide/client.md#permissions'
    throw new OptionsError('permissions', 'passed together with `tls`', permissions, fix)
  }
  return new PermissionTable(permissions, machineNamesOf(stateMachine))
}

/** Returns the options that are passed on to `RaftNode`, and throws if one of them is invalid. */
function toStartOptions(options: MemberOptions, transport: ClusterTransport): Omit<NodeOptions, 'storage'> {
  const shared = Object.entries(options).filter(([option]) => nodeOptionNames().includes(option))
  const startOptions = { ...Object.fromEntries(shared), transport } as Omit<NodeOptions, 'storage'>
  resolveNodeOptions({ ...startOptions, storage: new MemStorage() })
  return startOptions
}

interface OpenedLog {
  readonly storage: AsyncStorage
  readonly wasBlank: boolean
}

/** A start that has opened the log, and has then failed. */
export interface FailedStart {
  /** Whether this start has created the directory of the log. */
  readonly isNewDirectory: boolean
  /** Whether the log held nothing when it was opened. */
  readonly wasBlank: boolean
  /** What the log holds now. `raft-state` is an entry, a snapshot or a hard state. */
  readonly contents: 'nothing' | 'only-metadata' | 'raft-state'
  readonly isInitialMember: boolean
  readonly hasOnDiskState: boolean
  readonly hasFailedToListen: boolean
}

function contentsOf(storage: AsyncStorage): FailedStart['contents'] {
  if (!isEmpty(storage)) return 'raft-state'
  return storage.metadata() === null ? 'nothing' : 'only-metadata'
}

/**
 * Returns whether a failed start deletes the directory of its log. A log records its name and cluster, so
 * keeping an unused log would reject a retry with corrected options.
 */
export function shouldDeleteLog(start: FailedStart): boolean {
  if (!start.isNewDirectory) return false
  if (start.contents === 'nothing') return true

  // An initial member keeps its metadata, which its peers may have seen, and which records whether the member
  // may still bootstrap.
  if (start.contents === 'only-metadata' && !start.isInitialMember) return true

  // A new node bootstraps its log before it listens. If the port is in use, no peer has seen that log.
  // Keeping the log would leave a cluster of one in the directory, which a retry with `members` or `join`
  // could not turn into a member. The database of an on-disk state machine already refers to that log,
  // however, and would not start with another.
  return start.hasFailedToListen && start.wasBlank && !start.hasOnDiskState
}

interface Network {
  readonly transport: ClusterTransport
  /** The TCP transport that `transport` is or wraps, unless `transport` replaces TCP. */
  readonly tcp?: TcpTransport
  /** Serves the `quorate-raft` command if `transport` replaces TCP. */
  readonly adminPort?: TcpTransport
  /** Whether the member listens on or advertises an address other than loopback. */
  readonly isRemote: boolean
  /** Reloads the TLS files when they change, until `signal` aborts. */
  readonly watchTls?: (signal: AbortSignal) => void
}

async function createNetwork(
  options: MemberOptions,
  { cluster, directory, fileSystem = nodeFileSystem }: WalOptions,
  log: Log,
  attachServices: (transport: TcpTransport) => void,
): Promise<Network> {
  const { name, members, listen, advertise, secret, tls, insecure, tcp = {}, transport: custom } = options
  const isReplaced = custom !== undefined && typeof custom !== 'function'
  if (isReplaced) {
    if (!isObject(custom)) throw new OptionsError('transport', 'a transport or a function', custom)
    // A port for the `quorate-raft` command would not learn which certificates the cluster has revoked.
    for (const option of listen === undefined ? tcpOptionNames : (['advertise', 'tls'] as const))
      if (options[option] !== undefined)
        throw new OptionsError(option, 'omitted with `transport`', redacted, 'It applies only to TCP')
    if (listen === undefined) return { transport: custom, isRemote: hasRemoteAddress(options, custom) }
  }

  // Created before the first await, after which the caller may have changed `tls`.
  const tlsLoader = tls === undefined ? null : new TlsLoader(tls, cluster, name)

  // Opening the log reports a directory that cannot be read.
  const record = await runAsync(fileSystem, readRecord(`${directory}/${recordFile}`)).catch(() => 'missing')
  const addresses = await resolveAddresses(name, options, typeof record === 'string' ? null : record.peers)
  const advertisedPort = addresses?.advertise?.port
  if (advertise === undefined && advertisedPort !== undefined && advertisedPort !== addresses?.listen.port) {
    log(
      'warn',
      `listening on ${listen}, but peers dial ${members?.[name]} from \`members\`; pass \`advertise\` to confirm or change that address`,
    )
  }

  const Transport = addresses === null ? PortlessTransport : TcpTransport
  const transport = new Transport({
    // Nodes send snapshots in requests, so only a hostile peer would make the transport buffer a MsgSnap.
    maxSnapshotBytes: 0,
    ...withAdvanced('tcp', tcp, {
      ...(addresses ?? { listen: { port: 0 }, advertise: undefined }),
      cluster,
      name,
      secret,
      insecure,
      tls: await tlsLoader?.load(),
      onError: (error: Error, peer: number | null) => void log('warn', error.message, { err: error, peer }),
    }),
  })
  // The addresses may have come from a missing environment variable, so that each server would run alone.
  if (addresses === null && (secret ?? tls) !== undefined) {
    const option = secret === undefined ? 'tls' : 'secret'
    const fix = `Pass \`members\` or \`listen\`. For a node that runs alone and opens no port, omit \`${option}\``
    throw new OptionsError(option, 'omitted on a node without any address', redacted, fix)
  }
  attachServices(transport)

  const isRemote = [addresses?.listen, addresses?.advertise].some(isRemoteAddress)
  if (isReplaced)
    return {
      transport: custom,
      adminPort: transport,
      isRemote: isRemote || hasRemoteAddress(options, custom),
    }
  return {
    transport: custom === undefined ? transport : custom(transport),
    tcp: transport,
    isRemote,
    watchTls: (signal) => void tlsLoader?.watch((credentials) => transport.setTls(credentials), log, signal),
  }
}
