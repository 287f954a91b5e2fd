/** Announces, makes and reports the changes of the commands that write to a map. */

import type { ScannedKey, WriteResult } from '../../machines/built-in/map/operations.ts'
import { CommandError, interruptedError, toCommandError } from '../errors.ts'
import { plural, printable, type Terminal, wrapQuoting } from '../terminal.ts'
import type { PendingChange, RemoteMap } from './remote-map.ts'

const maxShownKeys = 10

export function describeTakeover(count: number): string {
  return `This takes over ${plural(count, 'registered key')}. The process that has registered a key will neither delete nor restore it.`
}

export type Target = Pick<ScannedKey, 'key' | 'isRegistered'>

export function toDeletion({ key, isRegistered }: Target): PendingChange {
  return { key, takesOver: isRegistered, bytes: Buffer.byteLength(key) }
}

/** What all the writes of one command have in common. */
export interface Writer {
  readonly map: RemoteMap
  readonly terminal: Terminal
  /** What the operator has asked for. An import may also delete keys. */
  readonly task: 'deletion' | 'import'
  /** Whether a key that exists with another value is changed. */
  readonly mayReplace: boolean
}

/**
 * Makes the changes in batches, each of which is atomic.
 * @param options.hasBegun - whether the command has made other changes, so that any failure leaves it partial
 * @param options.stopsAtQuota - whether a refusal by the quota is no error, and leaves changes `remaining`
 */
export function write(
  { map, terminal, task, mayReplace }: Writer,
  operation: 'delete' | 'import',
  changes: readonly PendingChange[],
  { hasBegun = false, stopsAtQuota = false }: { hasBegun?: boolean; stopsAtQuota?: boolean } = {},
): Promise<WriteResult & { readonly remaining: readonly PendingChange[] }> {
  const bytesOf = (some: readonly PendingChange[]): number => some.reduce((sum, one) => sum + one.bytes, 0)
  const advice = `The ${task} is partial, and repeating the command completes it`
  return terminal.showProgress(operation === 'delete' ? 'Deleting' : 'Importing', async (progress) => {
    const total = { changed: 0, unchanged: 0, kept: [] as string[] }
    let doneCount = 0
    progress.total = bytesOf(changes)
    for (const batch of map.toBatches(changes)) {
      const result = await map.change(operation, batch, mayReplace).catch((error: unknown) => {
        // Even the first batch may have been applied, because an interruption does not recall it.
        if (terminal.signal.aborted && task === 'import') throw interruptedError(advice)
        const { code, message, reason } = toCommandError(error)
        if (stopsAtQuota && reason === 'quota-exceeded') return reason
        if (doneCount === 0 && !hasBegun) throw error
        throw new CommandError(code, `${message}. ${advice}`)
      })
      if (result === 'quota-exceeded') break
      doneCount += batch.length
      total.changed += result.changed
      total.unchanged += result.unchanged
      total.kept.push(...result.kept)
      progress.done += bytesOf(batch)
    }
    return { ...total, remaining: changes.slice(doneCount) }
  })
}

export function describeKept(keys: readonly string[], reason: string): string[] {
  if (keys.length === 0) return []
  const shown = keys.slice(0, maxShownKeys).map(printable).join(', ')
  const rest = keys.length > maxShownKeys ? ', and more. --json lists them all' : ''
  return wrapQuoting(`Kept ${plural(keys.length, 'key')} ${reason}: ${shown}${rest}`)
}
