/**
 * Defines the machine of locks, which are shaped like the Web Locks API. The replicated part is in
 * table.ts, and the methods that an application calls are in client.ts.
 */

import { isObject } from '../../../base/validate.ts'
import { type BuiltInNeeds, defineBuiltIn } from '../../api/built-in.ts'
import type { Machine } from '../../api/definition.ts'
import { boolean, leaseTime, optional, positiveInteger, schema, text } from '../shared/schemas.ts'
import { createLocksClient, isSmallValue, lockMode, type LocksClient } from './client.ts'
import {
  type Claim,
  createLockTable,
  eventKey,
  expireLease,
  lockCommands,
  lockQueries,
  type LockTable,
  type Variant,
} from './table.ts'

/**
 * Returns a machine of exclusive and shared locks, with fair waiting, automatic renewal and fencing tokens.
 *
 * @example
 * ```ts
 * import { locks } from 'quorate-raft/machines'
 * import { openNode } from 'quorate-raft/node'
 *
 * const node = await openNode({
 *   name: 'app-0',
 *   directory: 'data/locks',
 *   machines: { locks: locks() },
 * })
 * await node.machines.locks.request('import', ({ token }) =>
 *   console.log(`importing with token ${token}`),
 * )
 * await node.stop()
 * ```
 */
export function locks(): Machine<LocksClient> {
  const token = schema<number>(positiveInteger.expected, positiveInteger.accepts)
  const tokenOrNull = schema<number | null>(
    `${positiveInteger.expected} or null`,
    (value) => value === null || positiveInteger.accepts(value),
  )
  const claim = schema<Claim>('a mode, a member, a lease and whether to wait', isClaim)
  const needs: BuiltInNeeds = {
    // The call option `fence` makes a command conditional on holding a lock, so that a former holder cannot
    // write. The command runs only while this function returns the token of that lock.
    tokenOf: ({ requests }: LockTable, key: string) => requests.get(key)?.token,
    // Locks must work when the storage quota is reached, because the application may need a lock to delete
    // data.
    exemptFromQuota: Object.keys(lockCommands),
  }
  return defineBuiltIn(needs, {
    kind: 'locks',
    state: createLockTable,
    eventKey,
    commands: lockCommands,
    queries: lockQueries,
    onTimer: expireLease,
    schemas: {
      claim: [text, text, claim],
      renew: [text, text, token],
      release: [text, text],
      forceRelease: [text, text, tokenOrNull],
      list: [optional(text), optional(text)],
      leader: [text],
    },
    client: createLocksClient,
  })
}

/** Checks every field, because a client may send any value as the argument of the command `claim`. */
function isClaim(value: unknown): boolean {
  const { mode, member, ttlMs, wait, ...variant } = Object(value) as Partial<Claim>
  return (
    lockMode.accepts(mode) &&
    typeof member === 'string' &&
    leaseTime.accepts(ttlMs) &&
    boolean.accepts(wait) &&
    isVariant(mode, variant)
  )
}

/**
 * Only an exclusive request may be part of a semaphore (`limit`) or an election (`candidate`), never both.
 */
function isVariant(mode: unknown, { limit, candidate }: Variant): boolean {
  if (limit === undefined && candidate === undefined) return true
  if (mode !== 'exclusive') return false
  if (candidate === undefined) return positiveInteger.accepts(limit)
  const hasOnlyValue = isObject(candidate) && Object.keys(candidate).every((key) => key === 'value')
  return limit === undefined && hasOnlyValue && isSmallValue(candidate.value ?? null)
}
