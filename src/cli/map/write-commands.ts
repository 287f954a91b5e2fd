/** The commands that change a map. */

import type { ScannedKey, WriteResult } from '../../machines/built-in/map/operations.ts'
import { type Commands, connectionOptions, type Invocation } from '../command.ts'
import { CommandError, toCommandError, usageError } from '../errors.ts'
import { plural, printable, wrapQuoting } from '../terminal.ts'
import { isDump, type Omissions, readDump } from './dump-formats.ts'
import { type AddEntry, readExport } from './export-format.ts'
import { decodeFile, describeFile, InputError, reading, readInput } from './input.ts'
import { integerOption, valueTypeOption } from './options.ts'
import { parseJson } from './parse-json.ts'
import { missingKeyError } from './read-commands.ts'
import { type PendingChange, RemoteMap } from './remote-map.ts'
import { fromTaggedJson } from './tagged-json.ts'

const maxValueFileBytes = 2 ** 28
const maxImportBytes = 2 ** 31
const maxShownKeys = 10

export const mapWriteCommands: Commands = {
  'map set': {
    args: ['NAME', 'KEY', '[VALUE]'],
    options: ['file', 'as', 'ttl-ms', 'expected-revision', 'yes', ...connectionOptions],
    summary: 'Set a key of a map',
    details:
      'The value is JSON, with the tags that `map get` prints, unless --as is given. Other users of the host can read the arguments of a process, so pass a secret with --file. Without --ttl-ms, the key loses its time to live. Asks before it takes over a registered key.',
    example: `map set flags theme '"dark"' --ttl-ms 60000`,
    async run(invocation) {
      const { args, values } = invocation
      const [name, key] = args
      const ttlMs = integerOption(values, 'ttl-ms', 1)
      const expectedRevision = integerOption(values, 'expected-revision', 0)
      const value = await readValue(invocation)
      const map = await RemoteMap.open(invocation)
      const change = reading(
        () => 'The value',
        () => map.prepare({ key, value, ttlMs }),
      )
      const isRegistered = (await map.describe(key))?.isRegistered === true
      if (isRegistered) await confirmTakeover(1, invocation)

      const takesOver = isRegistered || values.yes === true
      if (await map.change('set', [{ ...change, takesOver }], expectedRevision))
        return { json: { key }, lines: [`Set ${printable(key)} in ${printable(name)}.`] }
      if (expectedRevision === undefined) {
        const summary = `The key ${printable(key)} became registered meanwhile`
        throw new CommandError('ERR_REFUSED', `${summary}. Nothing has changed. Repeat the command`)
      }
      const problem = expectedRevision === 0 ? 'exists' : `does not have the revision ${expectedRevision}`
      throw new CommandError(
        'ERR_REVISION_MISMATCH',
        `The key ${printable(key)} ${problem}. Nothing has changed`,
      )
    },
  },

  'map delete': {
    args: ['NAME', '[KEY]'],
    options: ['prefix', 'all', 'yes', ...connectionOptions],
    summary: 'Delete a key of a map, or the keys with a prefix',
    details:
      'For a prefix, the command says how many keys will go, asks, and deletes those keys in batches. A key that is added meanwhile stays. Asks before it deletes a registered key. Exits with 1 if KEY is missing.',
    example: 'map delete flags --prefix beta/',
    async run(invocation) {
      const { args, values } = invocation
      const key = args.at(1)
      if ((key !== undefined) === (values.prefix !== undefined || values.all === true))
        throw usageError('Pass either KEY, or --prefix or --all')
      if (values.prefix === '' && values.all !== true)
        throw usageError('The prefix is empty. To delete all keys of the map, pass --all')

      const map = await RemoteMap.open(invocation)
      const keys = await (key === undefined
        ? confirmPrefix(map, invocation)
        : confirmKey(map, key, invocation))
      const changes = keys.map(toDeletion)
      const { changed, kept } = await write(map, 'delete', changes, true, invocation)
      return {
        json: { deleted: changed, kept },
        lines: [
          `Deleted ${plural(changed, 'key')}.`,
          ...describeKept(kept, 'that became registered meanwhile'),
        ],
        isFailure: kept.length > 0,
      }
    },
  },

  'map import': {
    args: ['NAME', 'FILE'],
    options: ['overwrite', 'as', 'yes', ...connectionOptions],
    summary: 'Add the keys of an export, of etcd or of Consul to a map',
    details:
      'FILE has the output of `map export`, `etcdctl get "" --prefix -w json` or `consul kv export`, and - is standard input. For etcd and Consul, pass --as. The whole file is checked before the first write. A key that exists with another value is kept, and the command then exits with 1. After an interruption, repeat the command.',
    example: 'map import flags flags.jsonl',
    async run(invocation) {
      const mayReplace = invocation.values.overwrite === true
      const map = await RemoteMap.open(invocation)
      const changes = new Map<string, PendingChange>()
      const omissions = await readEntries(invocation, (entry) => {
        if (changes.has(entry.key)) throw new InputError('repeats an earlier key')
        changes.set(entry.key, map.prepare(entry))
      })

      const registered = mayReplace ? await map.keys('', 'registered-keys') : []
      const takenOver = registered.flatMap(({ key }) => changes.get(key) ?? [])
      if (takenOver.length > 0) await confirmTakeover(takenOver.length, invocation)
      for (const change of takenOver) changes.set(change.key, { ...change, takesOver: true })

      const { changed, unchanged, kept } = await write(
        map,
        'import',
        [...changes.values()],
        mayReplace,
        invocation,
      )
      const reason = mayReplace ? 'that became registered meanwhile' : 'with another value (see --overwrite)'
      return {
        json: { imported: changed, unchanged, kept, ...omissions },
        lines: [
          `Imported ${plural(changed, 'key')}. ${plural(unchanged, 'key')} already had the same value.`,
          ...describeOmissions(omissions),
          ...describeKept(kept, reason),
        ],
        isFailure: kept.length > 0,
      }
    },
  },
}

async function readValue({ args, values, terminal }: Invocation): Promise<unknown> {
  const argument = args.at(2)
  const type = valueTypeOption(values) ?? 'json'
  if ((argument === undefined) === (values.file === undefined))
    throw usageError('Pass either VALUE, or --file with a file or with - for standard input')
  // Node.js replaces bytes of an argument that are not UTF-8. JSON may have U+FFFD, because `get` prints it.
  if (type !== 'json' && argument?.includes('\uFFFD') === true)
    throw usageError('The value is not UTF-8, or has the character U+FFFD. Pass it with --file')
  const input = argument ?? (await readInput(values.file as string, maxValueFileBytes, terminal))
  if (type === 'bytes') return new Uint8Array(Buffer.from(input))
  return reading(
    () => 'The value',
    () => {
      const text = typeof input === 'string' ? input : decodeFile(input)
      if (type === 'text') return text
      return fromTaggedJson(
        parseJson(text, `. Write a text in double quotes, as in '"dark"', or pass --as text`),
      )
    },
  )
}

async function readEntries({ args, values, terminal }: Invocation, add: AddEntry): Promise<Omissions> {
  const type = valueTypeOption(values)
  const name = describeFile(args[1])
  const bytes = await readInput(args[1], maxImportBytes, terminal)
  if (isDump(bytes)) {
    if (type !== undefined) return readDump(bytes, name, type, add)
    throw usageError('The values of etcd and Consul are bytes. Pass --as text, --as json or --as bytes')
  }
  readExport(bytes, name, add)
  if (type !== undefined)
    throw usageError(
      `The values in ${name} have their types. Pass --as only for the output of etcd or Consul`,
    )
  return { leased: 0, folders: 0, droppedFlags: 0 }
}

function describeTakeover(count: number): string {
  return `This takes over ${plural(count, 'registered key')}. The process that has registered a key will neither delete nor restore it.`
}

function confirmTakeover(count: number, { values, terminal }: Invocation): Promise<void> {
  return terminal.confirm(describeTakeover(count), values.yes === true)
}

type Target = Pick<ScannedKey, 'key' | 'isRegistered'>

function toDeletion({ key, isRegistered }: Target): PendingChange {
  return { key, takesOver: isRegistered, bytes: Buffer.byteLength(key) }
}

async function confirmKey(map: RemoteMap, key: string, invocation: Invocation): Promise<Target[]> {
  const entry = await map.describe(key)
  if (entry === undefined) throw missingKeyError(map.name, key)
  if (entry.isRegistered) await confirmTakeover(1, invocation)
  return [{ key, isRegistered: entry.isRegistered }]
}

async function confirmPrefix(map: RemoteMap, { values, terminal }: Invocation): Promise<Target[]> {
  const keys = await map.keys(values.prefix ?? '', 'keys')
  const registered = keys.filter(({ isRegistered }) => isRegistered).length
  const deletion = `${plural(keys.length, 'key')} of ${printable(map.name)} will be deleted.`
  const consequences = registered === 0 ? deletion : `${deletion} ${describeTakeover(registered)}`
  if (keys.length > 0) await terminal.confirm(consequences, values.yes === true)
  return keys
}

/**
 * Makes the changes in batches, each of which is atomic.
 * @param mayReplace - whether a key that exists with another value is changed
 */
function write(
  map: RemoteMap,
  operation: 'delete' | 'import',
  changes: readonly PendingChange[],
  mayReplace: boolean,
  { terminal }: Invocation,
): Promise<WriteResult> {
  const bytesOf = (some: readonly PendingChange[]): number => some.reduce((sum, one) => sum + one.bytes, 0)
  return terminal.showProgress(operation === 'delete' ? 'Deleting' : 'Importing', async (progress) => {
    const total = { changed: 0, unchanged: 0, kept: [] as string[] }
    progress.total = bytesOf(changes)
    for (const batch of map.toBatches(changes)) {
      const result = await map.change(operation, batch, mayReplace).catch((error: unknown) => {
        if (progress.done === 0) throw error
        const { code, message } = toCommandError(error)
        throw new CommandError(
          code,
          `${message}. A part of the work is done, and the same command finishes it`,
        )
      })
      total.changed += result.changed
      total.unchanged += result.unchanged
      total.kept.push(...result.kept)
      progress.done += bytesOf(batch)
    }
    return total
  })
}

function describeKept(keys: readonly string[], reason: string): string[] {
  if (keys.length === 0) return []
  const shown = keys.slice(0, maxShownKeys).map(printable).join(', ')
  const rest = keys.length > maxShownKeys ? ', and more. --json lists them all' : ''
  return wrapQuoting(`Kept ${plural(keys.length, 'key')} ${reason}: ${shown}${rest}`)
}

function describeOmissions({ leased, folders, droppedFlags }: Omissions): string[] {
  return [
    ...(leased === 0 ? [] : [`Skipped ${plural(leased, 'key')} with a lease.`]),
    ...(folders === 0 ? [] : [`Skipped ${plural(folders, 'folder')} without a value.`]),
    ...(droppedFlags === 0 ? [] : [`Dropped the flags of ${plural(droppedFlags, 'key')}.`]),
  ]
}
