import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { isatty } from 'node:tty'
import { type Command, Option } from 'commander'
import type { Consistency } from 'quorate-raft/cluster'
import { integerArg } from '../../../../tools/support/arguments.ts'
import type { KeyPage } from '../api.ts'
import { keyPath, parseResponse } from '../client.ts'
import { consistencyOption } from './options.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'
import { escapeControls, quoteArgument } from './text.ts'

interface WriteOptions extends ClientOptions {
  readonly ifAbsent?: true
  readonly ifVersion?: number
}

interface DeleteOptions extends WriteOptions {
  readonly prefix?: true
  readonly all?: true
}

interface GetOptions extends ClientOptions {
  readonly consistency: Consistency
  readonly json?: true
  readonly prefix?: true
  readonly keysOnly?: true
  readonly limit?: number
}

/** Adds `get`, `put`, `del` and `cas`. */
export function addKeyCommands(program: Command): void {
  const ifVersion = new Option('--if-version <version>', 'require the key to be at this version')
    .argParser(integerArg(1))
    .conflicts('ifAbsent')

  clientCommand(program, 'get <key>')
    .description('print the value of a key, or the keys and values with a prefix')
    .option('--prefix', 'print all keys that start with <key> in order, each followed by its value')
    .option('--keys-only', 'with --prefix, omit the values')
    .option('--limit <count>', 'with --prefix, print at most this many keys', integerArg(1))
    .addOption(consistencyOption)
    .option('--json', 'print a line of JSON per key, with the version; binary values are base64-encoded')
    .action((key: string, options: GetOptions) => (options.prefix ? getPrefix : get)(key, options))

  clientCommand(program, 'put <key> [value]')
    .description('set a key; if the value is - or is omitted, reads it from stdin')
    .option('--if-absent', 'require that the key does not exist')
    .addOption(ifVersion)
    .action((key: string, value: string | undefined, options: WriteOptions) => {
      if (value === undefined && isatty(0)) throw new Error('Pass a value, or pipe it to stdin')
      return put(key, value ?? '-', conditionHeaders(options), options)
    })

  clientCommand(program, 'del <key>')
    .description('delete a key, or all keys with a prefix')
    .addOption(
      new Option('--prefix', 'atomically delete all keys that start with <key>').conflicts('ifVersion'),
    )
    .option('--all', 'with --prefix, allow an empty prefix, which deletes every key')
    .addOption(ifVersion)
    .action((key: string, options: DeleteOptions) => (options.prefix ? delPrefix : del)(key, options))

  clientCommand(program, 'cas <key> <expected> <value>')
    .description('compare and swap a value')
    .addHelpText('after', '\nIf the expected value exceeds 10 kB, use put --if-version instead.')
    .action((key: string, expected: string, value: string, options: ClientOptions) =>
      put(key, value, { 'if-value': Buffer.from(expected).toString('base64') }, options),
    )
}

async function get(key: string, options: GetOptions): Promise<void> {
  if (options.keysOnly || options.limit !== undefined)
    throw new Error('--keys-only and --limit require --prefix')
  const path = `${keyPath(key)}?${readQuery(options).toString()}`
  const { body, headers } = await send(options, { method: 'GET', path })
  if (options.json) console.log(formatJson(key, body, Number(headers.etag?.replaceAll('"', ''))))
  else if (process.stdout.isTTY) console.log(escapeControls(body.toString()))
  // Files and pipes get the exact bytes, without a trailing newline.
  else process.stdout.write(body)
}

async function getPrefix(prefix: string, options: GetOptions): Promise<void> {
  const { json, keysOnly, limit = Number.MAX_SAFE_INTEGER } = options
  const query = readQuery(options, { prefix, ...(keysOnly && { keysOnly: '1' }) })
  for (let remaining = limit; remaining > 0;) {
    query.set('limit', String(remaining))
    const response = await send(options, { method: 'GET', path: `/kv?${query.toString()}` })
    const { items, more } = parseResponse<KeyPage>(response, 'items')
    for (const { key, version, base64 } of items) {
      const value = base64 === undefined ? undefined : Buffer.from(base64, 'base64')
      if (json) console.log(formatJson(key, value, version))
      else printPair(key, value)
      query.set('after', key)
    }
    remaining = more ? remaining - items.length : 0
  }
}

function printPair(key: string, value: Buffer | undefined): void {
  const { isTTY } = process.stdout
  // The quotes keep a shell from interpreting a key that is pasted.
  console.log(isTTY ? quoteArgument(escapeControls(key)) : key)
  if (value === undefined) return
  if (isTTY) console.log(escapeControls(value.toString()))
  else process.stdout.write(Buffer.concat([value, Buffer.from('\n')]))
}

/**
 * The server gives up on an attempt well before the client does, so that its error can name a lost quorum.
 */
function readQuery(
  { consistency, timeout }: GetOptions,
  others: Record<string, string> = {},
): URLSearchParams {
  return new URLSearchParams({ consistency, timeout: String((timeout * 1000) / 4), ...others })
}

function formatJson(key: string, bytes: Buffer | undefined, version: number): string {
  const value = bytes && (isUtf8(bytes) ? { value: bytes.toString() } : { base64: bytes.toString('base64') })
  return escapeControls(JSON.stringify({ key, ...value, version }))
}

async function del(key: string, options: DeleteOptions): Promise<void> {
  if (options.all) throw new Error('--all requires --prefix')
  await send(options, { method: 'DELETE', path: keyPath(key), headers: conditionHeaders(options) })
  console.log(`deleted ${escapeControls(key)}`)
}

async function delPrefix(prefix: string, options: DeleteOptions): Promise<void> {
  // A shell variable that is not set gives an empty prefix.
  if (prefix === '' && !options.all) throw new Error('The prefix is empty. To delete every key, add --all')
  const path = `/kv?prefix=${encodeURIComponent(prefix)}${options.all ? '&all=1' : ''}`
  const response = await send(options, { method: 'DELETE', path })
  const { count } = parseResponse<{ count: number }>(response, 'count')
  console.log(`deleted ${count} ${count === 1 ? 'key' : 'keys'}`)
}

async function put(
  key: string,
  value: string,
  headers: Record<string, string>,
  options: ClientOptions,
): Promise<void> {
  const body = value === '-' ? readStdin() : value
  const response = await send(options, { method: 'PUT', path: keyPath(key), headers, body })
  const { version } = parseResponse<{ version: number }>(response, 'version')
  console.log(
    `${response.status === 201 ? 'created' : 'replaced'} ${escapeControls(key)}, version ${version}`,
  )
}

function readStdin(): Buffer {
  try {
    return readFileSync(0)
  } catch (error) {
    throw new Error(`Cannot read the value from stdin: ${(error as Error).message}`, { cause: error })
  }
}

function conditionHeaders({ ifAbsent, ifVersion }: WriteOptions): Record<string, string> {
  if (ifVersion !== undefined) return { 'if-match': `"${ifVersion}"` }
  return ifAbsent ? { 'if-none-match': '*' } : {}
}
