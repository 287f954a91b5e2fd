/**
 * The commands that set and delete keys of a map. A registered key is one that a process maintains under a
 * lease. A write takes it over from that process, so the commands ask first.
 */

import { type Commands, connectionOptions, type Invocation } from '../command.ts'
import { CommandError, usageError } from '../errors.ts'
import { formatDuration, plural, printable, type Terminal } from '../terminal.ts'
import { describeKept, describeTakeover, partialError, type Target, toDeletion, write } from './changes.ts'
import { decodeFile, describeFile, reading, readInput } from './input.ts'
import { integerOption, valueTypeOption } from './options.ts'
import { parseJson } from './parse-json.ts'
import { missingKeyError } from './read-commands.ts'
import { RemoteMap } from './remote-map.ts'
import { fromTaggedJson } from './tagged-json.ts'

const maxValueFileBytes = 2 ** 28
const maxSetAttempts = 5
const ttlOptionNames = ['ttl-ms', 'keep-ttl', 'no-ttl'] as const

export const mapWriteCommands: Commands = {
  'map set': {
    args: ['NAME', 'KEY', '[VALUE]'],
    options: ['file', 'as', 'ttl-ms', 'keep-ttl', 'no-ttl', 'expected-revision', 'yes', ...connectionOptions],
    summary: 'Set a key of a map',
    details:
      'The value is JSON, with the tags that `map get` prints, unless --as is given. Other users of the host can read the arguments of a process, so pass a secret with --file. Empty input from --file is refused. Without --ttl-ms, --keep-ttl or --no-ttl, asks before the key loses its time to live. Also asks before it takes over a registered key.',
    example: `map set flags theme '"dark"' --ttl-ms 60000`,
    // The unknown option may be a secret value that starts with a dash, so the message does not name it.
    describeUnknownOption(args, values) {
      // The arguments are NAME, KEY and, without --file, VALUE.
      const lacksArgument = args.length < ('file' in values ? 2 : 3)
      return lacksArgument
        ? 'map set has no such option. If a key or a value starts with a dash, put the options first, and then --, as in `quorate-raft map set -- NAME KEY -5`'
        : 'map set has no such option. See `quorate-raft map set --help`'
    },
    async run(invocation) {
      const { args, values } = invocation
      const [name, key] = args
      if (ttlOptionNames.filter((option) => values[option] !== undefined).length > 1)
        throw usageError('Pass only one of --ttl-ms, --keep-ttl and --no-ttl')
      const request = {
        newTtlMs: integerOption(values, 'ttl-ms', 1),
        expectedRevision: integerOption(values, 'expected-revision', 0),
        value: await readValue(invocation),
      }
      const map = await RemoteMap.open(invocation)
      for (let attempt = 0; attempt < maxSetAttempts; attempt++) {
        if (await trySet(map, request, invocation))
          return { json: { key }, lines: [`Set ${printable(key)} in ${printable(name)}.`] }
      }
      throw new CommandError(
        'ERR_REFUSED',
        `The key ${printable(key)} was not set, because others wrote it during each of ${maxSetAttempts} attempts. To set it regardless, pass --ttl-ms or --no-ttl, without --keep-ttl`,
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
      const writer = { map, terminal: invocation.terminal, mayReplace: true }
      const { changed, kept, doneCount, error } = await write(writer, 'delete', changes)
      if (error !== null) throw doneCount > 0 ? partialError('deletion', error) : error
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
}

interface SetRequest {
  readonly value: unknown
  readonly newTtlMs: number | undefined
  readonly expectedRevision: number | undefined
}

/**
 * Returns false if nothing was written, because the write depended on a read of the key, and the key has
 * changed since. With an expected revision, it throws instead.
 */
async function trySet(map: RemoteMap, request: SetRequest, invocation: Invocation): Promise<boolean> {
  const { value, newTtlMs, expectedRevision } = request
  const { args, values } = invocation
  const [name, key] = args
  const keepsTtl = values['keep-ttl'] === true
  const isConfirmed = values.yes === true
  const current = await map.describe(key)
  if (keepsTtl && current === undefined) throw missingKeyError(name, key)
  const { expiresInMs = null, isRegistered = false, revision = 0 } = current ?? {}
  // A key whose time has just ended is still part of the state, and a time to live must be positive.
  const ttlMs = keepsTtl && expiresInMs !== null ? Math.max(1, expiresInMs) : newTtlMs
  const change = reading('The value', () => map.prepare({ key, value, ttlMs }))
  if (expectedRevision !== undefined && expectedRevision !== revision)
    throw mismatchError(key, expectedRevision)
  if (isRegistered) await invocation.confirm(describeTakeover(1))
  const hasTtlOption = ttlOptionNames.some((option) => values[option] !== undefined)
  if (expiresInMs !== null && !hasTtlOption) await invocation.confirm(describeTtlLoss(key, expiresInMs))

  // The key must be unchanged since the read in two cases: --keep-ttl copies its time to live, or the
  // operator would have to be asked about a time to live that it has gained meanwhile.
  const dependsOnRead = keepsTtl || (!hasTtlOption && !isConfirmed)
  const requiredRevision = dependsOnRead ? revision : expectedRevision
  const takesOver = isRegistered || isConfirmed
  if (await map.change('set', [{ ...change, takesOver }], requiredRevision)) return true
  if (expectedRevision !== undefined) throw mismatchError(key, expectedRevision)
  return false
}

function mismatchError(key: string, expectedRevision: number): CommandError {
  const problem = expectedRevision === 0 ? 'exists' : `does not have the revision ${expectedRevision}`
  return new CommandError(
    'ERR_REVISION_MISMATCH',
    `The key ${printable(key)} ${problem}. Nothing has changed`,
  )
}

async function readValue({ args, values, terminal }: Invocation): Promise<unknown> {
  const argument = args.at(2)
  const type = valueTypeOption(values) ?? 'json'
  if ((argument === undefined) === (values.file === undefined))
    throw usageError('Pass either VALUE, or --file with a file or with - for standard input')
  // Node.js replaces invalid UTF-8 in an argument with U+FFFD. JSON may contain that character, so that the
  // output of `map get` is always accepted.
  if (type !== 'json' && argument?.includes('\uFFFD') === true)
    throw usageError('The value is not UTF-8, or has the character U+FFFD. Pass it with --file')
  const input = argument ?? (await readValueFile(values.file as string, terminal))
  if (type === 'bytes') return new Uint8Array(Buffer.from(input))
  return reading('The value', () => {
    const text = typeof input === 'string' ? input : decodeFile(input, 'Save it as UTF-8, or pass --as bytes')
    if (type === 'text') return text
    // A value that starts like JSON is probably mistyped JSON, so --as text would be the wrong advice.
    const fix = /^\s*["[{]/.test(text)
      ? ''
      : `. Write a text in double quotes, as in '"dark"', or pass --as text`
    return fromTaggedJson(parseJson(text, fix))
  })
}

/** Refuses empty input, which usually means that the previous program of a pipeline has failed. */
async function readValueFile(file: string, terminal: Terminal): Promise<Buffer> {
  const bytes = await readInput(file, maxValueFileBytes, terminal)
  // Windows PowerShell starts even an empty file with a byte order mark.
  if (bytes.length > 0 && !bytes.equals(Buffer.from('\uFEFF'))) return bytes
  throw usageError(
    `Cannot set the key, because ${describeFile(file)} is empty. To set an empty value, pass "" as VALUE, with --as text or --as bytes`,
  )
}

function describeTtlLoss(key: string, expiresInMs: number): string {
  return `The key ${printable(key)} expires in ${formatDuration(expiresInMs)}, and will lose its time to live. --keep-ttl keeps it, and --no-ttl removes it without this question.`
}

async function confirmKey(map: RemoteMap, key: string, invocation: Invocation): Promise<Target[]> {
  const entry = await map.describe(key)
  if (entry === undefined) throw missingKeyError(map.name, key)
  if (entry.isRegistered) await invocation.confirm(describeTakeover(1))
  return [{ key, isRegistered: entry.isRegistered }]
}

async function confirmPrefix(map: RemoteMap, { values, confirm }: Invocation): Promise<Target[]> {
  const keys = await map.keys(values.prefix ?? '', 'keys')
  const registered = keys.filter(({ isRegistered }) => isRegistered).length
  const deletion = `${plural(keys.length, 'key')} of ${printable(map.name)} will be deleted.`
  const consequences = registered === 0 ? deletion : `${deletion} ${describeTakeover(registered)}`
  if (keys.length > 0) await confirm(consequences)
  return keys
}
