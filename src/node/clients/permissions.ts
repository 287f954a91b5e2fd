/**
 * Enforces the `permissions` of one member. service.ts passes each request of a restricted client to this
 * file before it serves the request. Such a client may be hostile, so a field may have any type.
 */

import { argumentError, describeValue, RaftError } from '../../base/errors.ts'
import type { Request } from '../../client/protocol.ts'
import { digestFormatLevel } from '../../cluster/api/cluster-version.ts'
import type { EmbeddedNode } from '../../cluster/operations/embedding.ts'
import { checkCallOptions } from '../../common/api/call-options.ts'
import { RefusedError } from '../../common/api/errors.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import type { Clock } from '../../common/time/clock.ts'
import type { MachineAccess } from '../../machines/access.ts'
import { decodeFence } from '../../machines/api/fence.ts'
import { handshakeError, type TransportError } from '../../transport/tcp/errors.ts'
import type { Access, PermissionTable } from './permission-table.ts'

/**
 * @param argument - the decoded value of the request
 * @throws RaftError (`ERR_PERMISSION_DENIED`), or RefusedError if the member lacks the machine
 * @throws UsageError if the type of the request is unknown, or its idempotency key is invalid
 */
export type RequestCheck = (request: Request, argument: unknown) => void

export type KeyState = EmbeddedNode['keys']

/**
 * `null` means that no permission is needed. That is safe for a session, because only its client knows its
 * random id.
 */
const neededAccess: Readonly<Record<Request['type'], Access | null>> = {
  open: null,
  openSession: null,
  closeSession: null,
  // Asks where a new watcher starts.
  position: 'read',
  watch: 'read',
  query: 'read',
  command: 'write',
}

const logIntervalMs = 60_000

export class Permissions {
  readonly #table: PermissionTable
  readonly #member: string
  readonly #clock: Clock
  readonly #log: Log
  /**
   * When each refusal was last logged. The logger's own suppression of repeats is not enough, because a
   * client could cause more distinct messages than the logger remembers. A refusal names only listed clients
   * and defined machines, which bounds this map.
   */
  readonly #loggedAt = new Map<string, number>()

  constructor(table: PermissionTable, member: string, clock: Clock, log: Log) {
    this.#table = table
    this.#member = member
    this.#clock = clock
    this.#log = log
  }

  /**
   * Returns the check for the requests of a client, or an error if the client may not connect.
   * @param names - the names in the client's certificate, each of which must allow a request
   */
  admit(names: readonly string[], machines: MachineAccess, keys: KeyState): RequestCheck | TransportError {
    const unlisted = names.length === 0 ? 'without a name' : names.find((name) => !this.#table.lists(name))
    if (unlisted !== undefined) {
      const problem = `The \`permissions\` of node ${this.#member} do not list the client ${unlisted}`
      return handshakeError(problem, 'If that client should have access, list it on all members')
    }
    // A client that may write to every machine may also use any idempotency key.
    const restrictedNames = [...new Set(names)].filter((name) => !this.#table.allowsAllWrites(name))

    const assertAccess = (machine: unknown, access: Access, purpose = ''): void => {
      // An unknown machine gives a `RefusedError` instead of a denial, because a later release of the member
      // may have it.
      machines.assertDefined(this.#member, machine, undefined)
      const client = names.find((name) => !this.#table.allows(name, machine as string, access))
      if (client !== undefined)
        throw this.#refuse(
          client,
          `${access} access to the machine ${machine as string}${purpose}`,
          'If the client should have that access, grant it in the `permissions` of all members',
        )
    }

    return ({ type, condition, idempotencyKey }, argument) => {
      if (typeof type !== 'string' || !Object.hasOwn(neededAccess, type))
        throw argumentError(`Cannot serve a request of the type ${describeValue(type)}`, '', type)
      const access = neededAccess[type]
      if (access === null) return
      const machine: unknown = Array.isArray(argument) ? argument[0] : undefined
      assertAccess(machine, access)
      if (type !== 'command') return
      // A fence is the condition that a lock is still held, so the command's outcome shows who holds it.
      if (condition !== undefined) assertAccess(grantorOf(condition), 'read', ', which a fence needs')
      checkCallOptions({ idempotencyKey })
      if (idempotencyKey !== undefined)
        this.#assertSafeKey(restrictedNames, idempotencyKey, machine as string, keys)
    }
  }

  /**
   * All machines and callers share the idempotency keys. A key is stored with a digest of its command, but
   * only with a CRC-32 until the cluster's formats reach version `digestFormatLevel`. Any command with a
   * matching CRC-32 then gets the stored result. With the key of another caller, a client could then read
   * that caller's result, or make that caller's command pass for a retry.
   *
   * A key without a digest must therefore start with the client's name. That also lets the client retry its
   * own commands from before the activation of digests. The member must not add the prefix itself: a retry
   * through a member with other permissions would have another key, and would be applied again.
   */
  #assertSafeKey(restrictedNames: readonly string[], key: string, machine: string, keys: KeyState): void {
    const client = restrictedNames.find((name) => !key.startsWith(`${name}:`))
    if (client === undefined || !keys.lacksDigest(key)) return
    const need = `write access to every machine ("*"), which a command of ${machine} needs if its idempotency key does not start with "${client}:"`
    if (keys.formatLevel < digestFormatLevel) {
      throw this.#refuse(
        client,
        `${need}, until format level ${digestFormatLevel} is in effect`,
        'Upgrade all members, and run `quorate-raft activate` once you no longer need to roll back the package. Never change the key of a retry',
      )
    }
    throw this.#refuse(
      client,
      `${need} and was used before format level ${digestFormatLevel} was in effect`,
      'If this is a retry, the command may have been applied, so check its effect before you send it with another key. Otherwise, each distinct command needs its own key',
      {},
    )
  }

  /**
   * Logs a refusal, and returns its error. The error is not a `RefusedError`, which locks, jobs and a map's
   * `follow` would retry forever. Nor is it a `CommandRejectedError`, which would imply that no earlier
   * attempt was applied.
   * @param fields - are added to the error. They lack `applied` if the command may have been applied earlier
   */
  #refuse(client: string, need: string, fix: string, fields: object = { applied: 'no' }): RaftError {
    const problem = `Node ${this.#member} does not grant the client ${client} ${need}`
    const now = this.#clock.now()
    if (now - (this.#loggedAt.get(problem) ?? -Infinity) >= logIntervalMs) {
      this.#loggedAt.set(problem, now)
      this.#log('warn', `refused a request of the client ${client}, which lacks ${need}`, { client })
    }
    return Object.assign(new RaftError('ERR_PERMISSION_DENIED', problem, fix), fields)
  }
}

/**
 * Returns the machine that has granted a fence.
 * @throws RefusedError if the fence is malformed, because the leader might decode it differently
 */
function grantorOf(condition: unknown): string {
  const fence = typeof condition === 'string' ? decodeFence(condition) : null
  if (fence === null) throw new RefusedError('undecodable-command', 'The fence of the command is malformed')
  return fence[0]
}
