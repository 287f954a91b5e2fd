/** Reads and checks the options with which the command connects, from the arguments or the environment. */

import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { hidePassword } from '../base/errors.ts'
import { isAddress, parseAddress } from '../transport/tcp/address.ts'
import type { TcpOptions } from '../transport/tcp/options.ts'
import { mayBeKey } from '../transport/tcp/pem.ts'
import { readTls } from '../transport/tcp/tls.ts'
import type { ConnectionOptionName, Values } from './command.ts'
import { usageError } from './errors.ts'

type Settings = (name: ConnectionOptionName) => string | undefined

/** An argument takes precedence over its environment variable. An empty variable counts as unset. */
export function settingsOf(options: Values, env: NodeJS.ProcessEnv): Settings {
  return (name) => options[name] ?? (env[`QUORATE_${name.toUpperCase().replace('-', '_')}`] || undefined)
}

export function parseEndpoints(list = '127.0.0.1:7100'): [string, ...string[]] {
  const endpoints = list.split(',').map((endpoint) => endpoint.trim())
  // The password of a URL may contain commas, so none of the parts is shown.
  const indexWithUser = endpoints.findIndex((endpoint) => endpoint.includes('@'))
  if (indexWithUser !== -1)
    throw usageError(
      `Expected host:port in --endpoints, but entry ${indexWithUser + 1} has a user or a password`,
    )
  const allowAnyPort = false
  const invalid = endpoints.find((endpoint) => !isAddress(parseAddress(endpoint), allowAnyPort))
  if (invalid === undefined) return endpoints as [string, ...string[]]
  throw usageError(`Expected host:port in --endpoints, got "${hidePassword(invalid)}"`)
}

export function parseTimeoutMs(seconds: string | undefined): number | undefined {
  if (seconds === undefined) return undefined
  const timeoutMs = Math.ceil(1000 * Number(seconds))
  // The upper bound is the longest delay of `setTimeout`.
  if (timeoutMs > 0 && timeoutMs < 2 ** 31) return timeoutMs
  throw usageError(`Expected a number of seconds in --timeout, got "${seconds}"`)
}

/** Returns the options of the transport that authenticate the command. */
export function readCredentials(setting: Settings, env: NodeJS.ProcessEnv): Partial<TcpOptions> {
  const paths = { ca: setting('ca'), cert: setting('cert'), key: setting('key') }
  const [ca, cert, key] = Object.entries(paths).map(([option, path]) => readCredential(option, path))
  const isComplete = ca !== undefined && cert !== undefined && key !== undefined
  if (!isComplete && (ca ?? cert ?? key) !== undefined) throw usageError('Pass all of --ca, --cert and --key')
  const tls = isComplete ? readTls({ ca, cert, key }, paths) : undefined
  const secret = readCredential('secret-file', setting('secret-file')) ?? (env['QUORATE_SECRET'] || undefined)
  // `insecure` permits plain TCP if there is no secret. A member that requires credentials rejects that.
  return tls === undefined ? { secret, insecure: true } : { tls }
}

/** @throws CommandError if there is a path, and its file cannot be read */
function readCredential(option: string, path: string | undefined): string | undefined {
  if (path === undefined) return undefined
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    // The operator may have passed the secret or the key itself in place of its path.
    const isHidden = (option === 'secret-file' || mayBeKey(path)) && !isLikelyPath(path)
    const file = isHidden ? 'the file' : `the file ${path}`
    const hint = path.endsWith('\r')
      ? '. Its path ends with a carriage return, as in a script from Windows'
      : ''
    throw usageError(`Cannot read ${file} of --${option}: ${(error as NodeJS.ErrnoException).code}${hint}`)
  }
}

/**
 * Returns whether a text is a path rather than a secret: the trimmed text names a file, or its directory
 * exists. The root and the working directory do not count, because a Base64 secret can seem to be in either.
 */
function isLikelyPath(text: string): boolean {
  const directory = dirname(text)
  return existsSync(text.trim()) || (!['', '.'].includes(basename(directory)) && existsSync(directory))
}
