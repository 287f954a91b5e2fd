/**
 * Fences: the condition that a lock, a leadership or the lease of a job is still held. A built-in machine
 * hides the condition in its grant, the object that it gives to the holder. The holder passes the grant as
 * the option `fence`, and the leader checks the condition before it runs the command. The condition is sent
 * beside the command and not inside it, because a retry with an idempotency key must be the same command,
 * even under another grant.
 */

import { argumentError, OptionsError, redacted } from '../../base/errors.ts'

/**
 * Distinguishes a fence from other objects with a token and a signal. The property exists only for the
 * compiler. It is the getter of a class, so that `{ ...lock }` lacks it, and its key is a string, so that two
 * copies of the package agree on it.
 */
declare class FenceBrand {
  /** @hidden */
  get '~fence'(): unknown
}

/**
 * The object that a lock, an election or a job gives to its callback, or a lock from `acquire`. Pass that
 * object itself as {@link MachineCallOptions.fence}, because a copy of it or its token is not a fence.
 *
 * A command that is refused with `lock-lost` cannot succeed with the same fence. It does not use up its
 * `idempotencyKey`, so the next holder can send the same key.
 *
 * @example
 * ```ts
 * import { locks, map, RefusedError } from 'quorate-raft/machines'
 * import { openNode } from 'quorate-raft/node'
 *
 * const machines = { locks: locks(), owners: map<string>() }
 * const node = await openNode({ name: 'a', directory: 'data/fenced', machines })
 *
 * const lock = await node.machines.locks.acquire('controller')
 * const owners = node.machines.owners.with({ fence: lock })
 * await owners.set('shard-1', 'worker-a')
 *
 * await lock.release()
 * await owners.set('shard-1', 'worker-b').catch((error: unknown) => {
 *   if (error instanceof RefusedError) console.log(error.reason)
 * })
 * await node.stop()
 * ```
 *
 * ```text
 * lock-lost
 * ```
 */
export interface Fence extends FenceBrand {
  readonly token: number
  readonly signal: AbortSignal
}

/** @param key - identifies the lease within the machine that has granted it */
export type FenceCondition = readonly [machine: string, key: string, token: number]

/** These are registered symbols, because the ESM and the CommonJS build may run in one process. */
const machineName: unique symbol = /* @__PURE__ */ Symbol.for('quorate:machineName')
const condition: unique symbol = /* @__PURE__ */ Symbol.for('quorate:fence')

/** The fence is part of the header of a client's request, which has a limit. */
const maxFenceLength = 65_536

/** Records the name under which a machine runs, which its definition does not know. */
export function withMachineName<Client extends object>(client: Client, name: string): Client {
  return Object.defineProperty(client, machineName, { value: name })
}

/** @param machine - a client that has passed through {@link withMachineName} */
export function machineNameOf(machine: object): string {
  return Reflect.get(machine, machineName) as string
}

/**
 * Makes `grant` a fence, which holds while the machine has this token for `key`.
 * @param machine - a client that has passed through {@link withMachineName}
 */
export function makeFence<Grant extends object>(
  grant: Grant,
  machine: object,
  key: string,
  token: number,
): Grant & FenceBrand {
  const value: FenceCondition = [machineNameOf(machine), key, token]
  return Object.defineProperty(grant as Grant & FenceBrand, condition, { value })
}

/** Makes `target` the same fence as `source`. */
export function copyFence<Target extends object>(target: Target, source: object): Target & FenceBrand {
  const value: unknown = Reflect.get(source, condition)
  return Object.defineProperty(target as Target & FenceBrand, condition, { value })
}

/** @throws OptionsError unless `fence` is a grant */
export function encodeFence(fence: unknown): string {
  const value: unknown = Reflect.get(Object(fence) as object, condition)
  if (value === undefined) {
    throw new OptionsError(
      'fence',
      'the object that a lock, an election or a job gives to its callback',
      fence === undefined ? undefined : redacted,
      'Pass that object itself, not a copy or its token. Omit `fence` only if the command needs no lock',
    )
  }
  const text = JSON.stringify(value)
  if (text.length <= maxFenceLength) return text
  throw argumentError('Cannot use a lock with such a long name as a fence', 'Shorten the name', text.length)
}

/** Returns `null` if the text is malformed, because a client may send any text. */
export function decodeFence(text: string): FenceCondition | null {
  try {
    const [machine, key, token] = JSON.parse(text) as unknown[]
    const isValid = typeof machine === 'string' && typeof key === 'string' && typeof token === 'number'
    return isValid ? [machine, key, token] : null
  } catch {
    return null
  }
}
