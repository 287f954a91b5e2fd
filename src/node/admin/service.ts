/**
 * Serves the `quorate-raft` command. Most requests call the member's public API, which also validates their
 * arguments.
 */

import { argumentError, describeValue, isRaftError, OptionsError } from '../../base/errors.ts'
import type { CallOptions } from '../../cluster/api/options.ts'
import type { RaftNode } from '../../cluster/raft-node.ts'
import { overloadedError, RefusedError, withoutFix } from '../../common/api/errors.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import { serialize, stringifyValue } from '../../common/encoding/codecs.ts'
import { toBytes } from '../../common/encoding/encoded.ts'
import type { MachineAccess } from '../../machines/access.ts'
import { listTables, readRows } from '../../machines/data/rows.ts'
import { accessMachines } from '../../machines/machine-set.ts'
import type { AdminCall, AdminHandler } from '../../transport/tcp/admin-call.ts'
import { maxAdminConnections } from '../../transport/tcp/admin-stream.ts'
import { type Access, authorize } from './authorize.ts'
import { decodeCall, describeCall } from './machine-call.ts'
import type { MemberHandle } from './member-handle.ts'
import {
  type AdminRequest,
  type AdminRequests,
  type AdminResponse,
  type AdminType,
  decodeRequest,
  type LocalFacts,
} from './protocol.ts'

type Node = RaftNode<never, unknown, never, unknown>

/** The room in a request beyond `maxCommandBytes`, and the whole limit until the member has started. */
const requestOverhead = 4096
/** A watch holds its connection for days, so some connections are left for `status` and for changes. */
const maxOpenReads = maxAdminConnections - 4
const maxReportedJobs = 100

type Handlers = {
  readonly [Type in AdminType]: {
    /**
     * - `query` describes the member, and is not logged.
     * - `read` returns application data. It is logged as `info`, since a command may send many.
     * - `download` returns a backup.
     * - `change` is refused by a read-only member.
     */
    readonly kind: 'query' | 'read' | 'download' | 'change'
    /** Returns what the log shows of the arguments. The default is all of them. */
    describe?(args: AdminRequests[Type]['args']): string
    run(
      member: Node,
      args: AdminRequests[Type]['args'],
      options: CallOptions,
      call: AdminCall & { readonly facts: () => LocalFacts; readonly machines: MachineAccess },
    ): AdminRequests[Type]['result'] | Promise<AdminRequests[Type]['result']>
  }
}

const handlers: Handlers = {
  status: {
    kind: 'query',
    run(member, _, __, { facts, machines }) {
      const { stateMismatches, snapshotFailures, clients, jobs } = member.metrics()
      return {
        name: member.name,
        ...facts(),
        health: member.health(),
        ...member.clusterStatus(),
        stateMismatches,
        snapshotFailures,
        clients,
        failingJobs: jobs.filter(({ problem }) => problem !== null).slice(0, maxReportedJobs),
        machines: machines.statuses(),
      }
    },
  },
  removeMember: change((member, { name }, options) => member.changeMembership({ remove: name }, options)),
  promote: change((member, { name }, options) => member.changeMembership({ promote: name }, options)),
  setVoterCount: change((member, { count }, options) =>
    member.changeMembership({ voterCount: count }, options),
  ),
  revoke: change((member, { name }, options) => member.revoke(name, options)),
  transferLeadership: {
    kind: 'change',
    run: (member, { name }, options) => member.transferLeadership(name, options),
  },
  activateVersion: { kind: 'change', run: (member, _, options) => member.activateVersion(options) },
  backup: {
    kind: 'download',
    async run(member, { isLocal }, options, { send }) {
      for await (const chunk of member.backup({
        ...options,
        consistency: isLocal ? 'local' : 'linearizable',
      }))
        await send(chunk)
      return null
    },
  },
  listMachines: { kind: 'query', run: (_member, _args, _options, { machines }) => machines.list() },
  queryMachine: methodHandler('read'),
  commandMachine: methodHandler('change'),
  readMachine: operationHandler('read'),
  changeMachine: operationHandler('change'),
  listTables: {
    kind: 'read',
    async run(member, { isLocal }, options, { machines }) {
      if (isLocal !== true) await member.barrier(options)
      return Array.from(machines.instances, ([name, { store }]) => ({ name, tables: listTables(store) }))
    },
  },
  readRows: {
    kind: 'read',
    async run(member, { machine, table, range, isLocal }, options, { machines }) {
      if (isLocal !== true) await member.barrier(options)
      return readRows(machines.find(machine).store, table, { ...range })
    },
  },
}

export function isChange(type: AdminType): boolean {
  return handlers[type].kind === 'change'
}

function change<Args>(call: (member: Node, args: Args, options: CallOptions) => Promise<unknown>) {
  const run = (member: Node, args: Args, options: CallOptions) => call(member, args, options).then(() => null)
  return { kind: 'change', run } as const
}

/** Calls one command or query of a machine. */
function methodHandler(kind: 'read' | 'change'): Handlers['queryMachine'] {
  return {
    kind,
    describe: ({ call }) => describeCall(decodeCall(call)),
    async run(_, { call }, options, { machines }) {
      const parsed = decodeCall(call)
      const caller = machines.find(parsed[0]).machine
      const type = kind === 'change' ? 'commands' : 'queries'
      return stringifyValue(await machines.call(type, parsed, options, { caller }))
    },
  }
}

/** Streams the output of an operation: work that a built-in machine offers, such as an export. */
function operationHandler(kind: 'read' | 'change'): Handlers['readMachine'] {
  return {
    kind,
    describe: ({ attachment }) => describeCall(decodeCall(attachment)),
    async run(_, { attachment }, { timeoutMs }, { machines, send, signal }) {
      const call = decodeCall(attachment)
      for await (const item of machines.operate(kind === 'change', call, { timeoutMs, signal }))
        await send(toBytes(serialize(item)))
      return null
    },
  }
}

/** What `status` reports about the options with which the member was opened. */
type SettingFacts = Pick<LocalFacts, 'permissions' | 'warnings' | 'hasOwnStorage' | 'hasOwnTransport'>

export class AdminService {
  readonly #name: string
  readonly #handle: Readonly<MemberHandle>
  readonly #settings: SettingFacts
  readonly #access: boolean | 'read-only'
  readonly #log: Log
  #openReads = 0

  /** @throws OptionsError if `access` is not a value of the `admin` option */
  constructor(name: string, access: unknown, handle: MemberHandle, settings: SettingFacts, log: Log) {
    if (typeof access !== 'boolean' && access !== 'read-only')
      throw new OptionsError('admin', 'true, false or "read-only"', access)
    this.#name = name
    this.#handle = handle
    this.#settings = settings
    this.#access = access
    this.#log = log
  }

  /** `null` if the transport must refuse admin connections. */
  get handler(): AdminHandler | null {
    if (this.#access === false) return null
    return {
      maxRequestBytes: () => (this.#handle.node?.config.maxCommandBytes ?? 0) + requestOverhead,
      serve: async (call) => Buffer.from(JSON.stringify(await this.#serve(call))),
    }
  }

  async #serve(call: AdminCall): Promise<AdminResponse<AdminType>> {
    const { request, caller, names, signal } = call
    // How the log describes the request. It stays `null` for a query and a malformed request.
    let action: string | null = null
    try {
      const { type, timeoutMs, ...args } = parse(request)
      const handler: Handlers[AdminType] = handlers[type]
      // `action` includes the time, because the log would otherwise omit a repeated message. The compiler
      // cannot match `args` with `handler`, hence the casts.
      if (handler.kind !== 'query') {
        const subject = handler.describe?.(args as never) ?? JSON.stringify(args)
        action = `${type} ${subject} from ${caller} at ${new Date().toISOString()}`
      }

      if (handler.kind === 'change' && this.#access === 'read-only') {
        throw argumentError(
          `${this.#name} accepts no changes, because its \`admin\` option is "read-only"`,
          '',
          type,
        )
      }
      const { member, node } = this.#handle
      if (member === null || node === null) {
        throw new RefusedError(
          'starting',
          `${this.#name} is still loading its data, or joining its cluster, which requires a quorum`,
        )
      }
      const options = { timeoutMs, signal }
      await authorize(node, names, accessOf(handler.kind, args), options)
      if (type === 'readMachine') this.#admitRead(call)

      // Changes and downloads must be visible with the default logger, which omits `info`.
      if (action !== null)
        this.#log(handler.kind === 'read' ? 'info' : 'warn', `admin request: ${action}`, { type, caller })
      const machines = accessMachines(member, node.config.stateMachine)
      const facts = (): LocalFacts => ({ ...node.facts(), ...this.#settings })
      const result = await handler.run(member, args as never, options, { ...call, machines, facts })
      if (action !== null) this.#log('info', `admin request succeeded: ${action}`, { type, caller })
      return { result }
    } catch (err) {
      const message = withoutFix(err)
      if (action !== null) this.#log('warn', `admin request failed: ${action}: ${message}`, { caller, err })
      // An error that is not a `RaftError` comes from the state machine's `snapshot`.
      const code = isRaftError(err) ? err.code : 'ERR_STATE_MACHINE'
      const reason = isRaftError(err) && 'reason' in err ? String(err.reason) : undefined
      return { error: { code, reason, message } }
    }
  }

  /**
   * Counts a read toward `maxOpenReads` until its connection closes, which aborts `signal`. A paused reader
   * keeps the connection open even after the response is sent.
   */
  #admitRead({ signal }: AdminCall): void {
    signal.throwIfAborted()
    if (this.#openReads >= maxOpenReads)
      throw overloadedError(`${this.#name} already serves ${maxOpenReads} watches, lists and exports`)
    this.#openReads++
    signal.addEventListener('abort', () => this.#openReads--)
  }
}

/** Chooses how current the list of revoked certificate names must be. Local reads cannot await a quorum. */
function accessOf(kind: Handlers[AdminType]['kind'], args: object): Access {
  if (kind === 'query') return kind
  return kind !== 'change' && 'isLocal' in args && args.isLocal === true ? 'local' : 'quorum'
}

function parse(bytes: Uint8Array): AdminRequest<AdminType> {
  const request = decodeRequest(bytes)
  const type = request?.type
  if (typeof type === 'string' && Object.hasOwn(handlers, type)) return request as AdminRequest<AdminType>
  throw argumentError(`This release of quorate has no admin request of type ${describeValue(type)}`, '', type)
}
