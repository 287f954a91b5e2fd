/** The member's side of the connection of a client. It trusts nothing that the client sends. */

import { argumentError, describeCause } from '../core/errors.ts'
import { assertInteger } from '../core/validate.ts'
import {
  assertDefined,
  assertServes,
  callMachine,
  findInstance,
  findMigration,
  instancesOf,
  watchMachine,
} from '../machines/admin.ts'
import type { MachineHandle } from '../machines/call.ts'
import type { Watched, WatchOptions } from '../machines/watchers.ts'
import { parseValue, stringifyValue } from '../node/api/codecs.ts'
import { RefusedError } from '../node/api/errors.ts'
import type { CallOptions } from '../node/api/options.ts'
import { inSession } from '../node/operations/sessions.ts'
import type { StartedNode } from '../node/operations/start.ts'
import type { RaftNode } from '../node/raft-node.ts'
import { failIfMigrating } from '../node/shared/migration-waiters.ts'
import { callerVersions } from '../node/shared/version-range.ts'
import { promiseTry } from '../node/util/async.ts'
import {
  type Channel,
  type ChannelListener,
  decodeMessage,
  encodeError,
  encodeMessage,
  type EventPage,
  kindOf,
  maxPendingLength,
  maxRequests,
  type MemberStatus,
  type Outcome,
  type Request,
  resultError,
} from '../client/protocol.ts'

export interface ServingMember {
  /** The node to which the machines are attached. */
  readonly machines: MachineHandle
  readonly node: Pick<RaftNode<never, unknown>, 'name' | 'health' | 'members' | 'status' | 'sessions'>
  readonly config: Pick<StartedNode['config'], 'clock' | 'log' | 'maxCommandBytes' | 'limits'>
}

export interface Caller {
  /** Names the client in the log. */
  readonly name: string
  /** Throws if the client may not use the cluster. The member has applied all revocations that preceded the connection. */
  readonly authorize: () => void
}

const maxHeaderLength = 4096
/** A longer list could overflow the stack when it is spread, on some members but not on others. */
const maxArguments = 256
const maxResultLength = 16 * 2 ** 20
/** Above this, the member neither runs requests nor sends results. The client repeats them once it has caught up. */
const maxQueuedBytes = 4 * 2 ** 20
const maxPageEvents = 1000
const maxPageLength = 2 ** 18
/** A poll without events ends after this time, so that the client's position passes the events of other keys before they expire. */
const pollMs = 1000

export class ClientConnection implements ChannelListener {
  readonly #member: ServingMember
  readonly #channel: Channel
  readonly #caller: Caller
  readonly #requests = new Map<unknown, AbortController>()
  readonly #pending = new Map(Object.keys(maxRequests).map((kind) => [kind, { count: 0, length: 0 }]))
  #state: 'new' | 'open' | 'closed' = 'new'

  constructor(member: ServingMember, channel: Channel, caller: Caller) {
    this.#member = member
    this.#channel = channel
    this.#caller = caller
  }

  onMessage(message: string): void {
    try {
      if (this.#state !== 'closed') this.#receive(message)
    } catch (error) {
      const { name } = this.#caller
      this.#member.config.log(
        'warn',
        `closed the connection of the client ${name}, which violates the protocol`,
        {
          problem: describeCause(error),
        },
      )
      this.#channel.close()
      this.onClose()
    }
  }

  onClose(): void {
    this.#state = 'closed'
    for (const controller of this.#requests.values()) controller.abort()
  }

  /** @throws if the message is malformed or exceeds a limit. The client of this package sends no such message */
  #receive(message: string): void {
    if (!message.slice(0, maxHeaderLength).includes('\n')) throw new RangeError('a message has no header')
    const { header, value } = decodeMessage(message)
    const { id, type } = header as { readonly id: unknown; readonly type: unknown }
    if (type === 'cancel') return this.#requests.get(id)?.abort()
    const request = header as Request
    const kind = kindOf(request)
    const pending = this.#pending.get(kind)
    if (pending === undefined || !Number.isSafeInteger(id) || this.#requests.has(id))
      throw new RangeError('a request has an invalid type or id')
    if (this.#state === 'new' && kind !== 'status') throw new RangeError('a request precedes `open`')
    if (value.length > this.#maxRequestLength) throw new RangeError('a request is too large')
    if (pending.count >= maxRequests[kind] || pending.length >= maxPendingLength)
      throw new RangeError(`too many requests of the kind ${kind} are pending`)

    const controller = new AbortController()
    this.#requests.set(id, controller)
    pending.count++
    pending.length += value.length
    const isBusy = (): boolean => this.#channel.queuedBytes > maxQueuedBytes
    const respond = (outcome: Outcome, encode: () => string): void => {
      this.#requests.delete(id)
      pending.count--
      pending.length -= value.length
      if (this.#state === 'closed') return
      const isDiscarded = outcome === 'busy' || isBusy()
      let response = encodeMessage({ id, outcome: 'busy' }, '')
      try {
        if (!isDiscarded) response = encodeMessage({ id, outcome }, encode())
      } catch (error) {
        response = encodeMessage({ id, outcome: 'error' }, encodeError(resultError(request.type, error)))
      }
      this.#channel.send(response)
    }
    if (isBusy()) return void Promise.resolve().then(() => respond('busy', String))
    promiseTry(() => this.#run(request, parseArgument(value), controller.signal)).then(
      (result) => respond('result', () => limited(stringifyValue(result))),
      (error: unknown) => respond('error', () => limited(encodeError(error))),
    )
  }

  /** A query has the limit of a command, with room for the options of a watcher. */
  get #maxRequestLength(): number {
    return this.#member.config.maxCommandBytes + 65_536
  }

  async #run(request: Request, argument: unknown, signal: AbortSignal): Promise<unknown> {
    const { machines, node } = this.#member
    const { type, timeoutMs, consistency, priority, idempotencyKey, requestId } = request
    const options = { signal, timeoutMs }
    if (type === 'status') return this.#status()
    if (type === 'open') return this.#open(options)
    if (type === 'openSession') return node.sessions.open(options)
    if (type === 'closeSession') return node.sessions.close(argument as number, options)
    if (!Array.isArray(argument) || argument.length > maxArguments + 2)
      throw argumentError(`Expected a call with at most ${maxArguments} arguments`, '', argument)
    const call = argument as readonly unknown[]
    assertDefined(machines, node.name, call[0], type === 'query' || type === 'command' ? call[1] : undefined)
    const { minVersion = 1, version = 1 } = request
    assertInteger('minVersion', minVersion, 1)
    assertInteger('version', version, minVersion)
    const client = { minVersion, version }
    assertServes(machines, call[0], client)
    if (type === 'poll') return this.#poll(call[0], { ...(call[1] as WatchOptions), signal })
    // The client waits for a migration itself. Here the call would use up the limits of the connection and of the session.
    const own = { [inSession]: requestId, [failIfMigrating]: true, [callerVersions]: client }
    const caller: Pick<MachineHandle, 'propose' | 'read'> = {
      propose: (command, given) => machines.propose(command, { ...given, ...own }),
      read: (query, given) => machines.read(query, { ...given, ...own }),
    }
    if (type === 'query') return callMachine(machines, 'queries', call, { ...options, consistency }, caller)
    if (type === 'command')
      return callMachine(machines, 'commands', call, { ...options, priority, idempotencyKey }, caller)
    const { history } = findInstance(machines, call[0])
    await machines.barrier(options)
    return history.positionOf(history.last)
  }

  /**
   * After the barrier, this member has applied everything that the client has seen on other members. Otherwise a `local` query
   * after a failover could miss the client's own writes, and a job would repeat a slot that it has recorded.
   */
  async #open(options: CallOptions): Promise<MemberStatus> {
    await this.#member.machines.barrier(options)
    this.#caller.authorize()
    if (this.#state === 'new') this.#state = 'open'
    return this.#status()
  }

  #status(): MemberStatus {
    const { machines, node, config } = this.#member
    return {
      name: node.name,
      clusterId: node.status().clusterId,
      health: node.health(),
      time: machines.time(),
      addresses: node.members().flatMap(({ address }) => address ?? []),
      maxRequestLength: this.#maxRequestLength,
      sessionWindow: config.limits.maxResultsPerSession,
      migration: findMigration(instancesOf(machines)),
    }
  }

  async #poll(machine: unknown, options: WatchOptions): Promise<EventPage> {
    const watcher = watchMachine(this.#member.machines, machine, options)
    const events: Watched<unknown>[] = []
    let position = options.after as string
    let length = 0
    const cancelTimer = this.#member.config.clock.setTimer(pollMs, () => {
      position = watcher.idlePosition ?? position
      void watcher.return()
    })
    try {
      for await (const item of watcher) {
        events.push(item)
        length += stringifyValue(item.event).length
        const { idlePosition } = watcher
        position = idlePosition ?? item.position
        if (idlePosition !== null || events.length >= maxPageEvents || length >= maxPageLength) break
      }
    } catch (error) {
      // The next poll meets the error again.
      if (events.length === 0) throw error
    } finally {
      cancelTimer()
    }
    // A watcher ends without an error when its node stops, and the client would poll this member again at once.
    if (events.length === 0 && this.#member.node.health() === 'stopped')
      throw new RefusedError('stopped', `Node ${this.#member.node.name} has stopped`)
    return { events, position }
  }
}

function parseArgument(text: string): unknown {
  try {
    return text === '' ? null : parseValue(text)
  } catch (cause) {
    throw argumentError(`Cannot decode the request: ${describeCause(cause)}`, '', undefined)
  }
}

function limited(text: string): string {
  if (text.length <= maxResultLength) return text
  throw new RangeError(`it has ${text.length} characters, and a client receives at most ${maxResultLength}`)
}
