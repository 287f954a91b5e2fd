/**
 * Serves the `quorate-raft` command. Each request is one call of the public API, which also validates the
 * arguments.
 */

import { argumentError, describeValue, isRaftError, OptionsError } from '../base/errors.ts'
import type { CallOptions } from '../cluster/api/options.ts'
import type { StartedNode } from '../cluster/operations/start.ts'
import type { RaftNode } from '../cluster/raft-node.ts'
import { parseValue, stringifyValue } from '../common/codecs.ts'
import { RefusedError, withoutFix } from '../common/errors.ts'
import type { Log } from '../common/logger.ts'
import { memberIds } from '../core/conf-state.ts'
import type { MachineAccess } from '../machines/access.ts'
import { listTables, readRows } from '../machines/data/rows.ts'
import { accessMachines } from '../machines/machine-set.ts'
import type { AdminCall, AdminHandler } from '../transport/tcp/admin-call.ts'
import type { AdminRequest, AdminRequests, AdminResponse, AdminType, LocalFacts } from './admin-protocol.ts'
import { type Access, authorize } from './authorize.ts'
import { listFailingLinks } from './failing-links.ts'

type Node = RaftNode<never, unknown, never, unknown>

type Handlers = {
  readonly [Type in AdminType]: {
    /**
     * A `query` is not logged. A `read` returns a part of the application's data: it is authorized like a
     * `download`, but logged as `info`, because one `quorate-raft` command may send many reads. A read-only
     * member refuses a `change`.
     */
    readonly kind: 'query' | 'read' | 'download' | 'change'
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
        failingJobs: jobs.filter(({ problem }) => problem !== null).slice(0, 100),
        machines: machines.statuses(),
      }
    },
  },
  removeMember: {
    kind: 'change',
    run: (member, { name }, options) => member.changeMembership({ remove: name }, options).then(() => null),
  },
  promote: {
    kind: 'change',
    run: (member, { name }, options) => member.changeMembership({ promote: name }, options).then(() => null),
  },
  setVoterCount: {
    kind: 'change',
    run: (member, { count }, options) =>
      member.changeMembership({ voterCount: count }, options).then(() => null),
  },
  revoke: {
    kind: 'change',
    run: (member, { name }, options) => member.revoke(name, options).then(() => null),
  },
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
  queryMachine: { kind: 'read', run: machineCaller('queries') },
  commandMachine: { kind: 'change', run: machineCaller('commands') },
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

/** Returns whether a request of this type can change the cluster or its data. */
export function isChange(type: AdminType): boolean {
  return handlers[type].kind === 'change'
}

function machineCaller(type: 'commands' | 'queries'): Handlers['queryMachine']['run'] {
  return async (_, request, options, { machines }) => {
    const call = parseCall(request.call)
    const caller = machines.find(call[0]).machine
    return stringifyValue(await machines.call(type, call, options, { caller }))
  }
}

function parseCall(text: string): readonly unknown[] {
  try {
    const call = parseValue(text)
    if (Array.isArray(call)) return call
  } catch {
    // Reported below.
  }
  throw argumentError(
    `Expected an encoded array as the call of a machine, got ${describeValue(text)}`,
    '',
    text,
  )
}

export class AdminService {
  /** `null` until the member has started. */
  member: Node | null = null
  /** The internal parts of `member`. They are set before `member`, once the transport has started. */
  node: StartedNode | null = null
  readonly warnings: string[] = []
  readonly #name: string
  readonly #access: boolean | 'read-only'
  readonly #log: Log

  /** @throws OptionsError if `access` is not a value of the `admin` option */
  constructor(name: string, access: unknown, log: Log) {
    if (typeof access !== 'boolean' && access !== 'read-only')
      throw new OptionsError('admin', 'true, false or "read-only"', access)
    this.#name = name
    this.#access = access
    this.#log = log
  }

  /** `null` if the transport must refuse admin connections. */
  get handler(): AdminHandler | null {
    return this.#access === false
      ? null
      : async (call) => Buffer.from(JSON.stringify(await this.#serve(call)))
  }

  #facts(): LocalFacts {
    const { applier, config, incarnations, liveness, reports, peers } = this.node as StartedNode
    const { confIndex, confState, mostVoters = 0 } = applier.membership
    const lastIndex = config.storage.lastIndex()
    const lastTerm = config.storage.term(lastIndex) as number
    return {
      confIndex,
      mostVoters,
      lastIndex,
      lastTerm,
      lastWriteAt: applier.time.timestamp,
      rolledBack: confState.voters
        .filter((id) => incarnations.isRolledBack(id))
        .map((id) => peers.nameOf(id)),
      withoutDirectory: memberIds(confState)
        .filter((id) => liveness.isAlive(id) && reports.latest(id)?.hasLostDirectory === true)
        .map((id) => peers.nameOf(id)),
      failingLinks: listFailingLinks(this.node as StartedNode),
      maxDataBytes: config.maxDataBytes === Infinity ? null : config.maxDataBytes,
      warnings: this.warnings,
    }
  }

  async #serve(call: AdminCall): Promise<AdminResponse<AdminType>> {
    const { request, caller, names, signal } = call
    let action: string | null = null
    try {
      const { type, timeoutMs, ...args } = parse(request)
      const handler: Handlers[AdminType] = handlers[type]
      // The time makes each message distinct. The log would otherwise omit a repeated action.
      if (handler.kind !== 'query')
        action = `${type} ${JSON.stringify(args)} from ${caller} at ${new Date().toISOString()}`

      if (handler.kind === 'change' && this.#access === 'read-only') {
        throw argumentError(
          `${this.#name} accepts no changes, because its \`admin\` option is "read-only"`,
          '',
          type,
        )
      }
      if (this.member === null || this.node === null) {
        throw new RefusedError(
          'starting',
          `${this.#name} is still loading its data, or joining its cluster, which requires a quorum`,
        )
      }
      await authorize(this.node, names, accessOf(handler.kind, args), { timeoutMs, signal })

      // The default logger omits `info`.
      if (action !== null)
        this.#log(handler.kind === 'read' ? 'info' : 'warn', `admin request: ${action}`, { type, caller })
      const machines = accessMachines(this.member, this.node.config.stateMachine)
      const result = await handler.run(
        this.member,
        args as never,
        { timeoutMs, signal },
        { ...call, machines, facts: () => this.#facts() },
      )
      if (action !== null) this.#log('info', `admin request succeeded: ${action}`, { type, caller })
      return { result }
    } catch (err) {
      const message = withoutFix(err)
      if (action !== null) this.#log('warn', `admin request failed: ${action}: ${message}`, { caller, err })
      // Any other error comes from the state machine's `snapshot`.
      const code = isRaftError(err) ? err.code : 'ERR_STATE_MACHINE'
      const reason = isRaftError(err) && 'reason' in err ? String(err.reason) : undefined
      return { error: { code, reason, message } }
    }
  }
}

function accessOf(kind: Handlers[AdminType]['kind'], args: object): Access {
  if (kind === 'query') return kind
  return kind !== 'change' && 'isLocal' in args && args.isLocal === true ? 'local' : 'quorum'
}

function parse(bytes: Uint8Array): AdminRequest<AdminType> {
  let request: unknown
  try {
    request = JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    // Reported below.
  }
  const { type } = (request ?? {}) as { readonly type?: unknown }
  if (typeof type === 'string' && Object.hasOwn(handlers, type)) return request as AdminRequest<AdminType>
  throw argumentError(`This release of quorate has no admin request of type ${describeValue(type)}`, '', type)
}
