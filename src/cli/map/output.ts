/** Prints what a command reads from a map. */

import { setImmediate } from 'node:timers/promises'
import { escapeControls } from '../../common/diagnostics/text.ts'
import { readTimeoutMs } from '../../transport/tcp/admin-stream.ts'
import { CommandError, toCommandError } from '../errors.ts'
import { formatDuration, printable, type Terminal } from '../terminal.ts'

export type Pages<Item> = AsyncIterable<Item[]> | Iterable<Item[]>

export function jsonText(value: unknown): string {
  return escapeControls(JSON.stringify(value))
}

/** Formats a value so that `map set` receives its JSON unchanged if it is pasted into a shell. */
export function printableJson(value: unknown): string {
  return printable(jsonText(value))
}

/**
 * Prints the pages, and returns the number of their items. Output that has not been read yet is buffered
 * rather than awaited, because the member must keep an old state until it has sent the last page.
 */
export async function printPages<Item>(
  pages: Pages<Item>,
  terminal: Terminal,
  toLines: (page: Item[], isFirst: boolean) => string[],
): Promise<number> {
  let count = 0
  let waitedMs = 0
  try {
    for await (const page of pages) {
      const lines = toLines(page, count === 0)
      count += page.length
      const start = performance.now()
      terminal.print(lines)
      // A write blocks if it goes to a paused terminal, or to a pipe on Windows.
      waitedMs += performance.now() - start
      // The pages of a backup involve no I/O, so Ctrl-C is handled only if the loop yields.
      await setImmediate(null, { signal: terminal.signal })
    }
    return count
  } catch (error) {
    // A member that disconnects a slow reader cannot send the reason, so it is inferred from the time for
    // which the output has blocked. The factor 0.9 allows for the member's timer starting a little earlier.
    const { code, message } = toCommandError(error)
    if (code !== 'ERR_TRANSPORT_REQUEST_FAILED' || waitedMs < 0.9 * readTimeoutMs) throw error
    const cause = `The command has waited ${formatDuration(waitedMs)} for the reader of its output, and a member disconnects a reader that is too slow`
    throw new CommandError(code, `${message}. ${cause}. Write the output to a file first`)
  }
}
