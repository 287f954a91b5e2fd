/** Argument parsers and options shared by several commands. */

import { InvalidArgumentError, Option } from 'commander'
import { type Address, formatAddress, parseAddress } from '../address.ts'

export function integerArg(min: number, max: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (/^\d+$/.test(text) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
  }
}

export function positiveNumberArg(text: string): number {
  const value = Number(text)
  if (value > 0 && Number.isFinite(value)) return value
  throw new InvalidArgumentError('Expected a positive number.')
}

export function addressArg(text: string): Address {
  const address = parseAddress(text.trim())
  if (address === null) throw new InvalidArgumentError('Expected an address such as 127.0.0.1:9000.')
  return address
}

/** Parses `n1=host:port,n2=host:port`. */
export function membersArg(text: string): Record<string, string> {
  const entries = text.split(',').map((member) => {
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

export const endpointsOption = new Option('--at <host:port,...>', 'HTTP addresses of the nodes')
  .env('QUORATE_KV')
  .argParser((text) => (text === '' ? defaultEndpoints : text.split(',').map(addressArg)))
  .default(defaultEndpoints, '127.0.0.1:8000 to 8004')

export function basePortOption(defaultPort: number): Option {
  return new Option('--port <port>', 'HTTP port of n1; n2 uses the next, and Raft ports are 1000 higher')
    .argParser(integerArg(1, 60_000))
    .default(defaultPort)
}

export interface TimingOptions {
  readonly heartbeatMs: number
  readonly electionMs: number
}

/** The timing of local clusters. `start` uses the library's defaults instead. */
export const defaultTiming: TimingOptions = { heartbeatMs: 50, electionMs: 150 }

export const heartbeatOption = new Option('--heartbeat-ms <ms>', 'heartbeat interval')
  .argParser(integerArg(1, 60_000))
  .default(defaultTiming.heartbeatMs)

export const electionOption = new Option(
  '--election-ms <ms>',
  'election timeout, randomized up to twice this',
)
  .argParser(integerArg(1, 600_000))
  .default(defaultTiming.electionMs)
