/** The commands that read a map. */

import { setTimeout as sleep } from 'node:timers/promises'
import { parseValue } from '../../common/codecs.ts'
import type { Encoded } from '../../common/encoded.ts'
import { escapeControls } from '../../common/text.ts'
import type { ScannedKey } from '../../machines/built-in/map/operations.ts'
import type { MapEvent } from '../../machines/built-in/map/types.ts'
import { type Commands, connectionOptions, type Invocation } from '../command.ts'
import { CommandError, toCommandError, usageError } from '../errors.ts'
import { formatDuration, plural, printable, table } from '../terminal.ts'
import { entryLine, firstLine, lastLine } from './export-format.ts'
import { RemoteMap } from './remote-map.ts'
import { toTaggedJson } from './tagged-json.ts'

/** After these errors, another member or a later attempt may continue a watch. */
const transientCodes = new Set(['ERR_TRANSPORT_CONNECTION', 'ERR_TRANSPORT_REQUEST_FAILED', 'ERR_REFUSED'])

export const mapReadCommands: Commands = {
  'map get': {
    args: ['NAME', 'KEY'],
    options: connectionOptions,
    summary: 'Print a key of a map',
    details:
      'The value goes to standard output, as JSON that `map set` accepts. What JSON lacks has a tag, as in {"$BigInt":"7"}. The revision, the remaining time to live and whether the key is registered go to standard error, except with --json. Exits with 1 if the key is missing.',
    example: 'map get flags dark-mode',
    async run(invocation) {
      const [name, key] = invocation.args
      const entry = await (await RemoteMap.open(invocation)).describe(key)
      if (entry === undefined) throw missingKeyError(name, key)
      const { revision, expiresInMs, isRegistered } = entry
      const value = toTaggedJson(entry.value)
      const expiry = expiresInMs === null ? 'no time to live' : `expires in ${formatDuration(expiresInMs)}`
      if (invocation.values.json !== true)
        invocation.terminal.note(`Revision ${revision}, ${expiry}, ${isRegistered ? '' : 'not '}registered`)
      return { json: { key, ...entry, value }, lines: [escapeControls(JSON.stringify(value))] }
    },
  },

  'map list': {
    args: ['NAME'],
    options: ['prefix', ...connectionOptions],
    summary: 'List the keys of a map',
    details:
      'Prints any number of keys in their order, all from one state of the map. TTL is the remaining time to live. The values are printed as by `map get`.',
    example: 'map list flags --prefix beta/',
    async run(invocation) {
      const { values, terminal } = invocation
      const pages = (await RemoteMap.open(invocation)).read('scan', values.prefix ?? '', 'entries')
      await (values.json === true ? printArray : printTable)(pages, invocation)
      await terminal.drained()
      return null
    },
  },

  'map watch': {
    args: ['NAME', '[KEY]'],
    options: ['prefix', ...connectionOptions],
    summary: 'Print the changes of a map',
    details:
      'Prints a line for each change until Ctrl-C: the revision, `set`, `delete` or `expire`, the key, and any new value. If its member fails, the command continues on another one, and misses no change. Exits with 1 if that is impossible.',
    example: 'map watch flags --prefix beta/',
    async run(invocation) {
      try {
        await watch(invocation)
      } catch (error) {
        if (!invocation.terminal.signal.aborted) throw error
      }
      return null
    },
  },

  'map export': {
    args: ['NAME'],
    options: ['prefix', ...connectionOptions],
    summary: 'Write the keys of a map as JSON Lines',
    details:
      'Writes one state of the map to standard output, with exact values and each remaining time to live, and the counts to standard error. Registered keys are left out, because they belong to their processes.',
    example: 'map export flags > flags.jsonl',
    async run(invocation) {
      const { values, terminal } = invocation
      const { prefix = '' } = values
      const map = await RemoteMap.open(invocation)
      const counts = { exported: 0, registered: 0 }
      terminal.print([firstLine(map.name, prefix)])
      for await (const page of map.read('scan', prefix, 'entries')) {
        const lines = page.filter(({ isRegistered }) => !isRegistered).map(toExportLine)
        counts.exported += lines.length
        counts.registered += page.length - lines.length
        terminal.print(lines)
        await terminal.drained()
      }
      terminal.print([lastLine(counts.exported)])
      await terminal.drained()
      const summary = `Exported ${plural(counts.exported, 'key')}, and left out ${plural(counts.registered, 'registered key')}.`
      terminal.note(values.json === true ? JSON.stringify(counts) : summary)
      return null
    },
  },
}

export function missingKeyError(map: string, key: string): CommandError {
  return new CommandError('ERR_KEY_NOT_FOUND', `The map ${printable(map)} has no key ${printable(key)}`)
}

function valueOf({ value }: ScannedKey): unknown {
  return parseValue(value as Encoded)
}

/** A key whose time has just ended is still part of the state, and a time to live must be positive. */
function toExportLine(entry: ScannedKey): string {
  const { key, expiresInMs } = entry
  return entryLine({
    key,
    value: valueOf(entry),
    ttlMs: expiresInMs === null ? undefined : Math.max(1, expiresInMs),
  })
}

/** Prints one JSON array, with a line for each key, so that the command need not hold them all. */
async function printArray(pages: AsyncIterable<ScannedKey[]>, { terminal }: Invocation): Promise<void> {
  let count = 0
  for await (const page of pages) {
    const items = page.map((entry) => JSON.stringify({ ...entry, value: toTaggedJson(valueOf(entry)) }))
    terminal.print(items.map((item) => (count++ === 0 ? '[' : ',') + escapeControls(item)))
    await terminal.drained()
  }
  terminal.print([count === 0 ? '[]' : ']'])
}

async function printTable(pages: AsyncIterable<ScannedKey[]>, { terminal }: Invocation): Promise<void> {
  let isFirst = true
  for await (const page of pages) {
    const rows = page.map((entry) => [
      printable(entry.key),
      String(entry.revision),
      entry.expiresInMs === null ? '-' : formatDuration(entry.expiresInMs),
      entry.isRegistered ? 'yes' : 'no',
      escapeControls(JSON.stringify(toTaggedJson(valueOf(entry)))),
    ])
    terminal.print(table([['KEY', 'REVISION', 'TTL', 'REGISTERED', 'VALUE'], ...rows]).slice(isFirst ? 0 : 1))
    isFirst = false
    await terminal.drained()
  }
  if (isFirst) terminal.note('There are no keys.')
}

async function watch(invocation: Invocation): Promise<never> {
  const { args, values, terminal } = invocation
  const key = args.at(1)
  if (key !== undefined && values.prefix !== undefined) throw usageError('Pass either KEY or --prefix')
  const map = await RemoteMap.open(invocation)
  let after: string | undefined
  let status = ''
  const report = (next: string): void => {
    if (next !== status) terminal.note(next)
    status = next
  }
  for (;;) {
    try {
      if (after !== undefined) await map.reconnect()
      const selects = key === undefined ? 'prefix' : 'key'
      for await (const { position, change } of map.read(
        'watch',
        key ?? values.prefix ?? '',
        selects,
        after,
      )) {
        report(`Watching ${printable(map.name)}. Press Ctrl-C to quit.`)
        after = position
        if (change !== undefined) printChange(change, invocation)
        await terminal.drained()
      }
      throw new CommandError('ERR_REFUSED', 'The member has stopped')
    } catch (error) {
      const { code, message } = toCommandError(error)
      if (code === 'ERR_WATCH_POSITION')
        throw new CommandError(code, 'The watch has missed changes, which the members no longer retain')
      if (after === undefined || !transientCodes.has(code)) throw error
      report(`${message}. Reconnecting.`)
    }
    await sleep(500, null, { signal: terminal.signal })
  }
}

function printChange({ event, revision }: MapEvent<unknown>, { values, terminal }: Invocation): void {
  const { type, key } = event
  const value = type === 'set' ? toTaggedJson(event.value) : undefined
  if (values.json === true) return terminal.printJson({ type, key, value, revision })
  const suffix = value === undefined ? '' : ` ${escapeControls(JSON.stringify(value))}`
  terminal.print([`${revision} ${type} ${printable(key)}${suffix}`])
}
