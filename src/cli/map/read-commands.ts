/** The commands that read a map. A key is registered while a process keeps it alive with `register`. */

import { setTimeout as sleep } from 'node:timers/promises'
import { parseValue } from '../../common/encoding/codecs.ts'
import type { Encoded } from '../../common/encoding/encoded.ts'
import type { ScannedKey } from '../../machines/built-in/map/operations.ts'
import type { MapEvent } from '../../machines/built-in/map/types.ts'
import { type Commands, connectionOptions, type Invocation } from '../command.ts'
import { CommandError, exitCodes, toCommandError } from '../errors.ts'
import { formatDuration, printable, table } from '../terminal.ts'
import { exportCommand } from './export-command.ts'
import { historyCommand } from './history-command.ts'
import { keySelection } from './options.ts'
import { jsonText, printableJson, printPages } from './output.ts'
import { RemoteMap } from './remote-map.ts'
import { toTaggedJson } from './tagged-json.ts'

/** After these errors, another member or a later attempt may continue a watch. */
const transientCodes = new Set(['ERR_TRANSPORT_CONNECTION', 'ERR_TRANSPORT_REQUEST_FAILED', 'ERR_REFUSED'])
const reconnectDelayMs = 500

export const mapReadCommands: Commands = {
  'map get': {
    args: ['NAME', 'KEY'],
    options: connectionOptions,
    summary: 'Print a key of a map',
    details:
      'The value goes to standard output, as JSON that `map set` accepts. What JSON lacks has a tag, as in {"$BigInt":"7"}. The revision, the remaining time to live and whether the key is registered go to standard error, except with --json. Exits with 1 if the key is missing, and with 2 after any other failure.',
    example: 'map get flags dark-mode',
    outputErrorExitCode: exitCodes.cannotRun,
    async run(invocation) {
      // A script must not take a failure for a missing key, and then write a default value.
      const exists = await printKey(invocation).catch((error: unknown) => {
        const { code, message } = toCommandError(error)
        throw new CommandError(code, message, exitCodes.cannotRun)
      })
      if (!exists) throw missingKeyError(...invocation.args)
      return null
    },
  },

  'map list': {
    args: ['NAME'],
    options: ['prefix', ...connectionOptions],
    summary: 'List the keys of a map',
    details:
      'Prints any number of keys in their order, all from one state of the map. TTL is the remaining time to live. The values are those of `map get`, quoted for a shell.',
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

  'map history': historyCommand,
  'map export': exportCommand,
}

export function missingKeyError(map: string, key: string): CommandError {
  return new CommandError('ERR_KEY_NOT_FOUND', `The map ${printable(map)} has no key ${printable(key)}`)
}

/** Returns whether the key exists. */
async function printKey(invocation: Invocation): Promise<boolean> {
  const { args, values, terminal } = invocation
  const [, key] = args
  const entry = await (await RemoteMap.open(invocation)).describe(key)
  if (entry === undefined) return false
  const { revision, expiresInMs, isRegistered } = entry
  const value = toTaggedJson(entry.value)
  const expiry = expiresInMs === null ? 'no time to live' : `expires in ${formatDuration(expiresInMs)}`
  const lifetime = isRegistered ? 'registered, lasts as long as its process' : `${expiry}, not registered`
  if (values.json !== true) terminal.note(`Revision ${revision}, ${lifetime}`)
  terminal.printJson(values.json === true ? { key, ...entry, value } : value)
  return true
}

function taggedValueOf({ value }: ScannedKey): unknown {
  return toTaggedJson(parseValue(value as Encoded))
}

/** Prints one JSON array, with a line for each key, because all of them may not fit into one string. */
async function printArray(pages: AsyncIterable<ScannedKey[]>, { terminal }: Invocation): Promise<void> {
  const count = await printPages(pages, terminal, (page, isFirst) =>
    page.map(
      (entry, i) => (isFirst && i === 0 ? '[' : ',') + jsonText({ ...entry, value: taggedValueOf(entry) }),
    ),
  )
  terminal.print([count === 0 ? '[]' : ']'])
}

async function printTable(pages: AsyncIterable<ScannedKey[]>, { terminal }: Invocation): Promise<void> {
  const count = await printPages(pages, terminal, (page, isFirst) => {
    const rows = page.map((entry) => [
      printable(entry.key),
      String(entry.revision),
      entry.expiresInMs === null ? '-' : formatDuration(entry.expiresInMs),
      entry.isRegistered ? 'yes' : 'no',
      printableJson(taggedValueOf(entry)),
    ])
    return table([['KEY', 'REVISION', 'TTL', 'REGISTERED', 'VALUE'], ...rows]).slice(isFirst ? 0 : 1)
  })
  if (count === 0) terminal.note('There are no keys.')
}

/**
 * Prints changes, and continues on another member after a failure. Throws if it has missed a change, or if
 * another cluster has replaced the watched one.
 */
async function watch(invocation: Invocation): Promise<never> {
  const { terminal } = invocation
  const selection = keySelection(invocation)
  const map = await RemoteMap.open(invocation)
  // The position of the latest item. Until the first item has arrived, every error ends the command.
  let resumeAfter: string | undefined
  let lastNote = ''
  const noteOnce = (note: string): void => {
    if (note !== lastNote) terminal.note(note)
    lastNote = note
  }
  for (;;) {
    try {
      const isClusterReplaced = resumeAfter !== undefined && !(await map.reconnect())
      if (isClusterReplaced) break
      for await (const { position, change } of map.read('watch', ...selection, resumeAfter)) {
        noteOnce(`Watching ${printable(map.name)}. Press Ctrl-C to quit.`)
        resumeAfter = position
        if (change !== undefined) printChange(change, invocation)
        await terminal.drained()
      }
      // The `catch` below treats the end of the stream like a lost connection.
      throw new CommandError('ERR_REFUSED', 'The member has stopped')
    } catch (error) {
      const { code, message } = toCommandError(error)
      if (code === 'ERR_WATCH_POSITION')
        throw new CommandError(code, 'The watch has missed changes, which the members no longer retain')
      if (resumeAfter === undefined || !transientCodes.has(code)) throw error
      noteOnce(`${message}. Reconnecting.`)
    }
    await sleep(reconnectDelayMs, null, { signal: terminal.signal })
  }
  throw new CommandError(
    'ERR_WATCH_POSITION',
    'The watch cannot continue, because the members now form another cluster, as after a restore or a recovery',
  )
}

function printChange({ event, revision }: MapEvent<unknown>, { values, terminal }: Invocation): void {
  const { type, key } = event
  const value = type === 'set' ? toTaggedJson(event.value) : undefined
  if (values.json === true) return terminal.printJson({ type, key, value, revision })
  const suffix = value === undefined ? '' : ` ${printableJson(value)}`
  terminal.print([`${revision} ${type} ${printable(key)}${suffix}`])
}
