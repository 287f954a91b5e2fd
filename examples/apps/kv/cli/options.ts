/** Argument parsers and options shared by several commands. */

import { readFileSync } from 'node:fs'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { integerArg } from '../../../../tools/support/arguments.ts'
import { type Address, formatAddress, parseAddress } from '../address.ts'
import { parseToken, tokenVariable } from '../token.ts'
import { hidePasswords } from './text.ts'

export function positiveNumberArg(text: string): number {
  const value = Number(text)
  if (value > 0 && Number.isFinite(value)) return value
  throw new InvalidArgumentError('Expected a positive number.')
}

export function addressArg(text: string): Address {
  const address = parseAddress(text.trim())
  if (address === null)
    throw new InvalidArgumentError(`Expected an address such as 127.0.0.1:9000, got "${text.trim()}".`)
  return address
}

/** Splits a list of addresses or host names. */
export function listArg(text: string): string[] {
  // A password may contain commas, so an error about a single entry could show a part of it.
  if (text.includes('@')) throw new InvalidArgumentError('An address must not have a user or a password.')
  return text.split(',').map((entry) => entry.trim())
}

/** Parses `n1=host:port,n2=host:port`. */
export function membersArg(text: string): Record<string, string> {
  const entries = listArg(text).map((member) => {
    const [name = '', address = ''] = member.split('=', 2)
    return [name.trim(), formatAddress(addressArg(address))] as const
  })
  const members = Object.fromEntries(entries)
  if (Object.keys(members).length < entries.length) throw new InvalidArgumentError('A name is listed twice.')
  return members
}

/** In a local cluster, n1 serves HTTP on this port, n2 on the next, and so on. */
export const defaultBasePort = 8000

const defaultEndpoints = [0, 1, 2, 3, 4].map((i) => ({ host: '127.0.0.1', port: defaultBasePort + i }))

const endpointsVariable = 'QUORATE_KV_ENDPOINTS'

function endpointsArg(text: string): Address[] {
  if (text === '') return defaultEndpoints
  if (text.includes('https://')) throw new InvalidArgumentError('The client does not support HTTPS.')
  return listArg(text).map((endpoint) => addressArg(endpoint.replace(/^http:\/\/|\/$/g, '')))
}

export const endpointsOption = new Option('--endpoints <host:port,...>', 'HTTP addresses of the nodes')
  .env(endpointsVariable)
  .argParser(endpointsArg)
  .default(defaultEndpoints, '127.0.0.1:8000 to 8004')

export const tokenFileOption = new Option(
  '--token-file <file>',
  `file with the token of the HTTP API (default: $${tokenVariable})`,
)

/**
 * Accepts `--endpoints` and `--token-file` before or after the command. The values are passed on in the
 * environment, so that they also reach the processes that `up` and `soak` start.
 */
export function addGlobalOptions(program: Command): void {
  program
    .configureOutput({ outputError: (message, write) => write(hidePasswords(message)) })
    .addOption(endpointsOption)
    .addOption(tokenFileOption)
    .hook('preSubcommand', () => {
      const { endpoints, tokenFile } = program.opts<{ endpoints: Address[]; tokenFile?: string }>()
      process.env[endpointsVariable] = endpoints.map(formatAddress).join(',')
      if (tokenFile === undefined) return
      const token = readFileSync(tokenFile, 'utf8')
      if (token.trim() === '') throw new Error(`The token file ${tokenFile} is empty`)
      process.env[tokenVariable] = parseToken(token)
    })
}

export const consistencyOption = new Option('--consistency <level>', 'read consistency')
  .choices(['linearizable', 'lease', 'local'])
  .default('linearizable')

export const defaultCluster = 'kv'

export function basePortOption(defaultPort?: number): Option {
  return new Option('--port <port>', 'HTTP port of n1; n2 uses the next, and Raft ports are 1000 higher')
    .argParser(integerArg(1, 60_000))
    .default(defaultPort)
}

export interface TimingOptions {
  readonly heartbeatMs: number
  readonly electionMs: number
}

/** The timing of local clusters. `start` uses the library's defaults instead. */
const defaultTiming: TimingOptions = { heartbeatMs: 50, electionMs: 150 }

export const heartbeatOption = new Option('--heartbeat-ms <ms>', 'heartbeat interval')
  .argParser(integerArg(1, 60_000))
  .default(defaultTiming.heartbeatMs)

export const electionOption = new Option(
  '--election-ms <ms>',
  'election timeout, randomized up to twice this',
)
  .argParser(integerArg(1, 600_000))
  .default(defaultTiming.electionMs)

export const secretVariable = 'QUORATE_SECRET'

export type TransportName = 'tcp' | 'http'

export const transportOption = new Option(
  '--transport <name>',
  'protocol between nodes; http shares the HTTP port',
)
  .choices(['tcp', 'http'])
  .default('tcp')

/** Leases assume bounded clock drift, which a pause through `--faults` violates. */
export const leasesOption = new Option(
  '--leases',
  'enable lease reads, at the cost of fast failover; the same on all nodes',
).conflicts('faults')

export function faultsOption(): Option {
  return new Option('--faults', 'let the visualizer fail, pause and delay nodes (loopback only)')
}
