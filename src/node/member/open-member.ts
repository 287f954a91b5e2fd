/** Opens the log and the transport of a node, and closes them when it stops or fails to start. */

import { OptionsError, unknownOptionError, redacted } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { integrationOf } from '../../cluster/api/integration.ts'
import { internalsOf, withInternals } from '../../cluster/api/internals.ts'
import type { RaftNodeOptions } from '../../cluster/api/options.ts'
import { nodeOptionNames, resolveNodeOptions } from '../../cluster/api/resolve-options.ts'
import type { Embedding } from '../../cluster/operations/start.ts'
import { RaftNode } from '../../cluster/raft-node.ts'
import { isDurable } from '../../common/api/state-machine.ts'
import { createLog, type Log } from '../../common/diagnostics/logger.ts'
import { systemClock } from '../../common/time/clock.ts'
import { machineNamesOf } from '../../machines/machine-set.ts'
import { MemStorage } from '../../storage/mem-storage.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import { reportFailingLinks } from '../admin/failing-links.ts'
import type { MemberHandle } from '../admin/member-handle.ts'
import { AdminService } from '../admin/service.ts'
import { PermissionTable } from '../clients/permission-table.ts'
import { Permissions } from '../clients/permissions.ts'
import { serveClients } from '../clients/serve-clients.ts'
import { createNetwork } from './create-network.ts'
import { customStore } from './custom-store.ts'
import { directoryStore } from './directory-store.ts'
import { type DirectoryOptions, directoryOptionNames } from './directory.ts'
import { defaultMaxDataBytes } from './heap.ts'
import { type NetworkOptions, tcpOptionNames } from './network.ts'
import type { MemberStore } from './store.ts'

type NodeOptions = RaftNodeOptions<never, unknown, never, unknown>

export type MemberOptions = DirectoryOptions &
  NetworkOptions &
  Omit<NodeOptions, 'storage' | 'transport'> & {
    readonly storage?: NodeOptions['storage'] | undefined
    readonly disposable?: boolean | undefined
  }

const excluded = new Set(['id', 'bootstrap', 'name', 'random'])

export async function openMember(options: MemberOptions): Promise<RaftNode<never, unknown, never, unknown>> {
  checkOptionNames(options)
  const { name, logger, clock = systemClock, disposable = false, onStopped } = options
  const log = createLog(name, clock, logger)
  const store = createStore(options, log)
  const table = toPermissionTable(options)
  const permissions = table === null ? null : new Permissions(table, name, clock, log)
  const handle: MemberHandle = { member: null, node: null }
  const hasOwnTransport = isObject(options.transport)
  const settings = {
    permissions: table?.toJSON(),
    warnings: [] as string[],
    hasOwnStorage: options.storage !== undefined,
    hasOwnTransport,
  }
  const admin = new AdminService(name, options.admin ?? true, handle, settings, log)
  const network = await createNetwork(options, store, log, (tcp) => {
    tcp.setAdminHandler(admin.handler)
    tcp.setClientHandler(serveClients(handle, tcp, permissions, hasOwnTransport))
  })
  const { transport } = network

  // Invalid options must not leave a directory behind, so they are checked before the log is opened.
  const startOptions = toStartOptions(options, transport)
  const { effects } = integrationOf(options.stateMachine)
  const maxDataBytes =
    options.maxDataBytes ?? (effects === null ? undefined : defaultMaxDataBytes(effects.maxHistoryBytes()))

  if (typeof disposable !== 'boolean') throw new OptionsError('disposable', 'a boolean', disposable)
  const warning = disposable ? null : store.checkPersistence(network.isRemote)
  if (warning !== null) {
    settings.warnings.push(warning)
    log('warn', warning)
  }

  const closing = new AbortController()
  const close = async (releaseLog: () => Promise<void>): Promise<void> => {
    closing.abort()
    try {
      await Promise.all([transport.stop(), network.adminPort?.stop()])
    } finally {
      await releaseLog()
    }
  }
  const closeAndNotify = async (): Promise<void> => {
    try {
      await close(() => store.close())
    } finally {
      await onStopped?.()
    }
  }

  const start = (storage: NodeOptions['storage'], ofStore: Embedding) => {
    const embedding: Embedding = {
      ...ofStore,
      startsRevisionsFromTime: true,
      onStarted(node) {
        handle.node = node
        if (network.tcp !== undefined) reportFailingLinks(node, network.tcp)
        ofStore.onStarted(node)
      },
    }
    return RaftNode.embed({ ...startOptions, maxDataBytes, storage, onStopped: closeAndNotify }, embedding)
  }

  network.watchTls?.(closing.signal)
  try {
    await network.adminPort?.startForAdmin()
    handle.member = await store.start(start)
    return handle.member
  } catch (error) {
    try {
      await close(() => store.abandon(error))
    } catch (err) {
      log('warn', 'cannot clean up after the failed start', { err })
    }
    throw error
  }
}

function createStore(options: MemberOptions, log: Log): MemberStore {
  const { name, members, storage } = options
  const hasOnDiskState = isDurable(options.stateMachine)
  if (storage !== undefined) return customStore({ ...options, storage }, hasOnDiskState, log)
  return directoryStore(options, { isInitialMember: Object.hasOwn(members ?? {}, name), hasOnDiskState }, log)
}

/**
 * Returns a copy that lets the caller reuse its object while the node is still starting. A spread would lose
 * the options that are inherited or are getters of a class, such as `secret`.
 */
export function copyOptions(options: unknown): unknown {
  if (!isObject(options)) return options
  const values = options as Record<string, unknown>
  const names = new Set(
    [...memberOptionNames(), 'machines', 'droppedNames'].filter((name) => values[name] !== undefined),
  )
  // Unknown options are copied too, so that they are refused.
  for (const name in options) names.add(name)
  const copy = Object.fromEntries([...names].map((name) => [name, copyOption(name, values[name])]))
  return { ...copy, ...withInternals(internalsOf(options)) }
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
function toPermissionTable(options: MemberOptions): PermissionTable | null {
  const { permissions, tls, stateMachine, transport } = options
  // A transport object excludes `tls` too, so `createNetwork` refuses the option with better advice.
  if (permissions === undefined || isObject(transport)) return null
  if (tls === undefined) {
    const fix =
      'Only a certificate proves the name of a client. See quorate-raft/docs/guide/secure-a-cluster.md#permissions'
    throw new OptionsError('permissions', 'passed together with `tls`', permissions, fix)
  }
  return new PermissionTable(permissions, machineNamesOf(stateMachine))
}

/** Returns the options that are passed on to `RaftNode`, and throws if one of them is invalid. */
function toStartOptions(options: MemberOptions, transport: ClusterTransport): Omit<NodeOptions, 'storage'> {
  const shared = Object.entries(options).filter(([option]) => nodeOptionNames().includes(option))
  const internals = withInternals(internalsOf(options))
  const startOptions = { ...Object.fromEntries(shared), ...internals, transport } as Omit<
    NodeOptions,
    'storage'
  >
  resolveNodeOptions({ ...startOptions, storage: options.storage ?? new MemStorage() })
  return startOptions
}
