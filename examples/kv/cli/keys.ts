import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { keyPath, parseResponse } from '../client.ts'
import { integerArg } from './options.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'

interface WriteOptions extends ClientOptions {
  readonly ifAbsent?: true
  readonly ifVersion?: number
}

/** Adds `get`, `put`, `delete` and `cas`. */
export function addKeyCommands(program: Command): void {
  const ifVersion = new Option('--if-version <version>', 'require the key to be at this version')
    .argParser(integerArg(1))
    .conflicts('ifAbsent')

  clientCommand(program, 'get <key>')
    .description('print the value of a key')
    .addOption(
      new Option('--consistency <level>', 'read consistency')
        .choices(['linearizable', 'lease', 'local'])
        .default('linearizable'),
    )
    .option('--json', 'print the value and version as JSON; binary values are base64-encoded')
    .action(get)

  clientCommand(program, 'put <key> <value>')
    .description('set a key; a value of - reads stdin')
    .option('--if-absent', 'require that the key does not exist')
    .addOption(ifVersion)
    .action((key: string, value: string, options: WriteOptions) =>
      put(key, value, conditionHeaders(options), options),
    )

  clientCommand(program, 'delete <key>')
    .description('delete a key')
    .addOption(ifVersion)
    .action(async (key: string, options: WriteOptions) => {
      await send(options, { method: 'DELETE', path: keyPath(key), headers: conditionHeaders(options) })
      console.log(`deleted ${key}`)
    })

  clientCommand(program, 'cas <key> <expected> <value>')
    .description('compare and swap a value')
    .addHelpText('after', '\nIf the expected value exceeds 10 kB, use put --if-version instead.')
    .action((key: string, expected: string, value: string, options: ClientOptions) =>
      put(key, value, { 'if-value': Buffer.from(expected).toString('base64') }, options),
    )
}

async function get(
  key: string,
  options: ClientOptions & { consistency: string; json?: true },
): Promise<void> {
  const path = `${keyPath(key)}?consistency=${options.consistency}`
  const { body, headers } = await send(options, { method: 'GET', path })
  if (options.json) {
    const value = isUtf8(body) ? { value: body.toString() } : { base64: body.toString('base64') }
    console.log(JSON.stringify({ key, ...value, version: Number(headers.etag?.replaceAll('"', '')) }))
  } else {
    process.stdout.write(body)
    // Files and pipes get the exact bytes, without a trailing newline.
    if (process.stdout.isTTY) console.log()
  }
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
  console.log(`${response.status === 201 ? 'created' : 'replaced'} ${key}, version ${version}`)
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
