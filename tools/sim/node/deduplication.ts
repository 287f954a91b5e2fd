/**
 * A model of sessions and idempotency keys. It is never restored, and decides for each command whether it
 * must be executed.
 */

import type { Envelope, RequestId } from '../../../src/cluster/state/envelope.ts'
import type { LogIndex } from '../../../src/core/types.ts'
import type { World } from './world.ts'

/** What the first replica to apply an operation did with it. */
export interface Step extends Envelope {
  readonly index: LogIndex
  readonly revision: number
  /** The id of the client's command, if the entry has one. */
  readonly commandId: number
  readonly wasExecuted: boolean
  /** Whether the result is a `HandlerError`, which neither a session nor a key may store. */
  readonly hasFailed: boolean
  /** Whether the replicas may skip a new command, because its entry has no valid effect. */
  readonly mayBeStale: boolean
  /** The replicated time by which keys expire. */
  readonly time: number
  /** The size of the record of the key that the entry has stored. */
  readonly keyBytes: number
  /** The id of the session that the entry has opened. */
  readonly session: string
  /**
   * Whether the session's cached result for this command was discarded, because of the size of all results.
   */
  readonly isDiscarded: boolean
}

interface Session {
  usedAt: number
  acknowledged: number
  /** The highest sequence number whose result was discarded before the client had acknowledged it. */
  discarded: number
  results: number[]
}

interface Key {
  readonly commandId: number
  readonly time: number
  readonly bytes: number
}

const answeredByKey = 'its key belongs to an earlier attempt'
const closed = 'its session is not open'
const acknowledgedBefore = 'its sequence number has been acknowledged'

export class Deduplication {
  /** The commands that were refused because of an eviction, and what was evicted. */
  readonly expired: Map<number, 'session' | 'result'> = new Map()
  readonly #world: World
  /** From least to most recently used. */
  readonly #sessions = new Map<string, Session>()
  /** Oldest first. */
  readonly #keys = new Map<string, Key>()
  #keyBytes = 0
  readonly #executedProposals = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  /** The number of records of each type that the state must have after a step that has used that type. */
  count(type: 'session' | 'result' | 'key'): number {
    if (type !== 'result') return (type === 'key' ? this.#keys : this.#sessions).size
    return [...this.#sessions.values()].reduce((sum, { results }) => sum + results.length, 0)
  }

  /** Returns whether the client session of a command had ended, or no longer waited for it. */
  step(step: Step): boolean {
    const { operation, index, commandId, wasExecuted } = step
    this.#expireSessions(step.time)
    if (operation.type === 'openSession') this.#open(step.session, step.time)
    if (operation.type === 'closeSession') this.#sessions.delete(String(operation.session))
    if (operation.type !== 'command') return false
    const { requestId, idempotencyKey } = operation
    if (requestId === null && idempotencyKey === null) return false
    const byKey = idempotencyKey === null ? null : this.#useKey(idempotencyKey, step)
    const hasResult = (wasExecuted && !step.hasFailed) || byKey === answeredByKey
    const bySession = requestId === null ? null : this.#useSession(requestId, hasResult, step)
    if (bySession !== null && idempotencyKey !== null && byKey === null)
      this.#world.cover('retry skipped by its session without its key')
    const skipReason = bySession ?? byKey
    const problem = `command #${commandId} at index ${index}`
    if (wasExecuted && skipReason !== null)
      this.#world.violated('AtMostOnce', `${problem} was applied, although ${skipReason}`)
    if (!wasExecuted && skipReason === null && !step.mayBeStale)
      this.#world.violated('AtMostOnce', `${problem} was skipped, although it is not a known duplicate`)
    if (!wasExecuted) return skipReason === closed || skipReason === acknowledgedBefore
    if (step.hasFailed) return false
    // The eviction of a key excuses a retry of the client, but not one that the node makes by itself.
    const proposal = `${step.incarnation}/${step.proposal}`
    if (this.#executedProposals.has(proposal))
      this.#world.violated('AtMostOnce', `${problem} was applied twice for one call of propose()`)
    this.#executedProposals.add(proposal)
    return false
  }

  #expireSessions(now: number): void {
    for (const [id, { usedAt }] of this.#sessions)
      if (now - usedAt > this.#world.config.limits.sessionIdleMs) this.#sessions.delete(id)
  }

  #open(id: string, usedAt: number): void {
    this.#sessions.set(id, { usedAt, acknowledged: 0, discarded: 0, results: [] })
    if (this.#sessions.size <= this.#world.config.limits.maxSessions) return
    this.#sessions.delete(this.#sessions.keys().next().value as string)
    this.#world.cover('session evicted')
  }

  /** Returns why the command must be skipped, or `null`. */
  #useSession(
    { session: id, sequence, acknowledged }: RequestId,
    hasResult: boolean,
    { commandId, time, isDiscarded }: Step,
  ): string | null {
    const session = this.#sessions.get(String(id))
    if (session === undefined) {
      this.expired.set(commandId, 'session')
      return closed
    }
    this.#sessions.delete(String(id))
    this.#sessions.set(String(id), session)
    session.usedAt = time
    session.acknowledged = Math.max(session.acknowledged, acknowledged)
    session.results = session.results.filter((one) => one > session.acknowledged)
    if (sequence <= session.discarded || isDiscarded) this.expired.set(commandId, 'result')
    if (sequence <= session.acknowledged) return acknowledgedBefore
    if (session.results.includes(sequence)) return 'its session has its result'
    if (!hasResult) return null
    session.results = [...session.results, sequence].sort((a, b) => a - b)
    if (session.results.length > this.#world.config.limits.maxResultsPerSession) {
      session.discarded = session.results.shift() as number
      session.acknowledged = session.discarded
      this.#world.cover('result evicted')
    }
    return null
  }

  /** Returns why the command must be skipped, or `null`. */
  #useKey(key: string, { commandId, time, keyBytes: bytes, wasExecuted, hasFailed }: Step): string | null {
    this.#evictKeys(time)
    const known = this.#keys.get(key)
    if (known !== undefined)
      return known.commandId === commandId ? answeredByKey : 'its key belongs to another command'
    if (!wasExecuted || hasFailed) return null
    this.#keys.set(key, { commandId, time, bytes })
    this.#keyBytes += bytes
    this.#evictKeys(time)
    return null
  }

  #evictKeys(now: number): void {
    const { keyRetentionMs, minKeyRetentionMs, maxKeys, maxKeyBytes } = this.#world.config.limits
    for (const [key, { time, bytes }] of this.#keys) {
      if (now - time > keyRetentionMs) this.#world.cover('key evicted by age')
      else if (now - time <= minKeyRetentionMs) return
      else if (this.#keys.size > maxKeys) this.#world.cover('key evicted by count')
      else if (this.#keyBytes > maxKeyBytes) this.#world.cover('key evicted by size')
      else return
      this.#keys.delete(key)
      this.#keyBytes -= bytes
    }
  }
}
