/** Lists the options of `openNode`, copies them, and selects those of `RaftNode`. */

import { OptionsError, redacted, unknownOptionError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { internalsOf, withInternals } from '../../cluster/api/internals.ts'
import type { RaftNodeOptions } from '../../cluster/api/options.ts'
import { resolveNodeOptions } from '../../cluster/api/resolve-options.ts'
import type { MachinesOptions } from '../../machines/options.ts'
import { MemStorage } from '../../storage/mem-storage.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import type { DirectoryOptions } from './directory.ts'
import { defaultMaxDataBytes } from './heap.ts'
import type { NetworkOptions } from './network.ts'

type AllNodeOptions = RaftNodeOptions<never, unknown, never, unknown>
type NodeOptions = Omit<AllNodeOptions, 'id' | 'bootstrap' | 'random' | 'storage'>

/** The options of `openNode`, with a `stateMachine` in place of `machines`. */
export type MemberOptions = DirectoryOptions &
  NetworkOptions &
  Omit<NodeOptions, 'transport'> & {
    readonly storage?: AllNodeOptions['storage'] | undefined
    readonly disposable?: boolean | undefined
  }

export type OptionName = keyof MemberOptions | keyof MachinesOptions | 'machines'

interface Option {
  /** The part that uses the option. `node` is `RaftNode`, which also gets `name`. */
  readonly owner: 'directory' | 'member' | 'tcp' | 'node' | 'machines'
  /**
   * How the value is copied. A `group` is an object of further options, and a `list` is an array. Other
   * values keep their identity, such as a logger, or a state machine that is an array.
   */
  readonly copy?: 'group' | 'list'
}

/** The order is that in which errors list the options, and in which `RaftNode` checks their types. */
const optionTable: Readonly<Record<OptionName, Option>> = {
  name: { owner: 'directory' },
  directory: { owner: 'directory' },
  cluster: { owner: 'directory' },
  wal: { owner: 'directory', copy: 'group' },
  disposable: { owner: 'member' },
  listen: { owner: 'tcp' },
  advertise: { owner: 'tcp' },
  secret: { owner: 'tcp', copy: 'list' },
  tls: { owner: 'tcp' },
  permissions: { owner: 'tcp' },
  insecure: { owner: 'tcp' },
  admin: { owner: 'tcp' },
  tcp: { owner: 'tcp', copy: 'group' },
  members: { owner: 'node', copy: 'group' },
  join: { owner: 'node', copy: 'list' },
  role: { owner: 'node' },
  zone: { owner: 'node' },
  voterCount: { owner: 'node' },
  autopilot: { owner: 'node', copy: 'group' },
  joinTimeoutMs: { owner: 'node' },
  stateMachine: { owner: 'node' },
  storage: { owner: 'node' },
  transport: { owner: 'node' },
  codecs: { owner: 'node', copy: 'group' },
  heartbeatIntervalMs: { owner: 'node' },
  electionTimeoutMs: { owner: 'node' },
  leases: { owner: 'node' },
  snapshots: { owner: 'node', copy: 'group' },
  timeoutMs: { owner: 'node' },
  maxCommandBytes: { owner: 'node' },
  maxDataBytes: { owner: 'node' },
  maxPendingBytes: { owner: 'node' },
  checksumIntervalMs: { owner: 'node' },
  holdVersion: { owner: 'node' },
  logger: { owner: 'node' },
  onStopped: { owner: 'node' },
  raft: { owner: 'node', copy: 'group' },
  clock: { owner: 'node' },
  machines: { owner: 'machines' },
  droppedNames: { owner: 'machines' },
}

const optionNames = Object.keys(optionTable) as OptionName[]

export function optionsOf(owner: Option['owner']): OptionName[] {
  return optionNames.filter((name) => optionTable[name].owner === owner)
}

/**
 * Returns a copy that lets the caller reuse its object while the node is still starting. A spread would lose
 * the options that are inherited or are getters of a class, such as `secret`.
 */
export function copyOptions(options: unknown): unknown {
  if (!isObject(options)) return options
  const names = new Set<string>(optionNames.filter((name) => Reflect.get(options, name) !== undefined))
  // Unknown options are copied too, so that they are refused.
  for (const name in options) names.add(name)
  const copies = [...names].map((name) => [name, copyOption(name, Reflect.get(options, name))] as const)
  return { ...Object.fromEntries(copies), ...withInternals(internalsOf(options)) }
}

/** @param path - the name of an option, or of an option in a group, such as `tcp.backoff` */
function copyOption(path: string, value: unknown): unknown {
  const kind =
    path === 'tcp.backoff' ? 'group' : (optionTable[path as OptionName] as Option | undefined)?.copy
  if (kind === 'list' && Array.isArray(value)) return [...(value as unknown[])]
  // A Map is left to be refused. Its copy would be an empty object, which is valid.
  if (kind !== 'group' || !isObject(value) || Symbol.iterator in value) return value

  // Walks the prototype chain, to include inherited options and the getters of a class.
  const copy: Record<string, unknown> = {}
  for (let source: object | null = value; source !== null; source = Reflect.getPrototypeOf(source)) {
    // The getters of Object.prototype are not options. Examples are `__proto__` and chai's `should`.
    const isRoot = Reflect.getPrototypeOf(source) === null
    for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(source))) {
      const isOption = property.enumerable === true || ('get' in property && !isRoot)
      if (isOption) copy[name] = copyOption(`${path}.${name}`, Reflect.get(value, name))
    }
  }
  return copy
}

export function checkOptionNames(options: MemberOptions): void {
  if (!isObject(options))
    throw new OptionsError('options', 'an object', options, 'Pass at least { name, directory, stateMachine }')
  for (const option in options) {
    // The value is omitted because the option may be a misspelled `secret`.
    if (!Object.hasOwn(optionTable, option)) throw unknownOptionError(option, optionNames, redacted)
    // With `machines`, `expandMachines` would have consumed the option.
    if (option === 'droppedNames')
      throw new OptionsError(option, 'omitted', Reflect.get(options, option), 'It needs `machines`')
  }
}

/** Returns the options that are passed on to `RaftNode`, and throws if one of them is invalid. */
export function toNodeOptions(options: MemberOptions, transport: ClusterTransport): NodeOptions {
  const given = ['name', ...optionsOf('node')].map((name) => [name, Reflect.get(options, name)] as const)
  const internals = withInternals(internalsOf(options))
  const shared = { ...Object.fromEntries(given), ...internals, transport } as NodeOptions
  // The log is not open yet, so a MemStorage stands in for it during the validation.
  const storage = options.storage ?? new MemStorage()
  const { effects } = resolveNodeOptions({ ...shared, storage }).integration
  // Only a node with `machines` has `effects`, and gets a default quota.
  if (effects === null) return shared
  return { ...shared, maxDataBytes: options.maxDataBytes ?? defaultMaxDataBytes(effects.maxHistoryBytes()) }
}
