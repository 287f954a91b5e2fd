/**
 * One replica of an autoscaling group: registers behind `GET` and `PUT` on `/kv/:key`. All replicas have the same options
 * apart from their name and address, and none of them makes an administrative call.
 */

import dns from 'node:dns'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { text } from 'node:stream/consumers'
import { type ClusterStatus, type Health, RefusedError, type VersionContext } from 'quorate'
import { openHost, openNode } from 'quorate/node'

export interface MemberOptions {
  readonly name: string
  readonly directory: string
  readonly listen: string
  readonly join: string
  readonly httpPort: number
  /** A JSON file with the addresses of the name in `join`. */
  readonly zone: string
  readonly size: number
  /** The number of groups of a host, or 0 for a single node. */
  readonly groups: number
  readonly version: number
  readonly electionTimeoutMs: number
}

export interface MemberState {
  readonly health: Health
  readonly cluster: ClusterStatus
  /** The hosts of each group that is not moving, and otherwise `null`. */
  readonly groups: readonly (readonly string[] | null)[]
  /** The writes of this process that used the command of version 2. */
  readonly newCommands: number
}

interface Write {
  readonly key: string
  readonly value: string
  readonly expected?: string | null
}

/** Version 2 adds a command, on which version 1 would stop, and changes the format of the snapshot. */
type Command = Write | { readonly batch: readonly Write[] }

const options = JSON.parse(process.argv[2] as string) as MemberOptions

class Registers {
  readonly version = options.version
  #values = new Map<string, string>()

  commandVersion(command: Command): number {
    return 'batch' in command ? 2 : 1
  }

  apply(command: Command): boolean {
    if ('batch' in command) {
      if (this.version < 2) throw new Error('unknown command')
      return command.batch.every((write) => this.apply(write))
    }
    const { key, value, expected } = command
    if (expected !== undefined && expected !== (this.#values.get(key) ?? null)) return false
    this.#values.set(key, value)
    return true
  }

  query(key: string): string | null {
    return this.#values.get(key) ?? null
  }

  snapshot({ version }: VersionContext): Uint8Array {
    return Buffer.from(JSON.stringify(version < 2 ? [...this.#values] : Object.fromEntries(this.#values)))
  }

  restore(bytes: Uint8Array, { version }: VersionContext): void {
    const state = JSON.parse(Buffer.from(bytes).toString()) as [string, string][] & Record<string, string>
    this.#values = new Map(Math.min(version, this.version) < 2 ? state : Object.entries<string>(state))
  }
}

// The system resolver cannot be given a zone without privileges.
const { lookup } = dns
Object.assign(dns, {
  lookup(host: string, settings: dns.LookupAllOptions, done: (error: null, records: unknown) => void) {
    if (!options.join.startsWith(`${host}:`)) return lookup(host, settings, done as never)
    const addresses = JSON.parse(readFileSync(options.zone, 'utf8')) as string[]
    setImmediate(
      done,
      null,
      addresses.map((address) => ({ address, family: 4 })),
    )
  },
})
syncBuiltinESMExports()

const { name, directory, listen, size, groups, electionTimeoutMs } = options
const common = {
  name,
  directory,
  listen,
  join: [options.join],
  expectedSize: size,
  secret: 'the secret of this test',
  electionTimeoutMs,
  leases: true,
  // A dead member blocks the upgrade until it is removed, which by default takes a day.
  autopilot: { removalTimeoutMs: 15 * electionTimeoutMs },
  snapshots: { everyEntries: 500, trailingEntries: 50 },
  logger: console,
}
const member =
  groups === 0
    ? await openNode({ ...common, stateMachine: new Registers() })
    : await openHost({ ...common, version: options.version, stateMachine: () => new Registers() })
let newCommands = 0

async function replicaOf(key: string, timeoutMs: number) {
  if (!('group' in member)) return member
  const group = `g${Number(key.slice(1)) % groups}`
  if (!member.groups().some((known) => known.name === group))
    await member.createGroup(group, { ifNotExists: true, timeoutMs })
  return member.group(group, { timeoutMs })
}

async function handle(request: IncomingMessage): Promise<readonly [status: number, body?: string]> {
  const { pathname, searchParams } = new URL(request.url as string, 'http://localhost')
  if (pathname === '/status') {
    const placed =
      'group' in member ? member.groups().map(({ hosts, isMoving }) => (isMoving ? null : hosts)) : []
    const state = { health: member.health(), cluster: member.clusterStatus(), groups: placed, newCommands }
    return [200, JSON.stringify(state satisfies MemberState)]
  }
  const key = pathname.slice('/kv/'.length)
  const timeoutMs = Number(searchParams.get('timeout'))
  const node = await replicaOf(key, timeoutMs).catch(() => null)
  if (node === null) return [503]
  if (request.method === 'GET') {
    const value = await node.read(key, { consistency: searchParams.get('consistency') as 'lease', timeoutMs })
    return value === null ? [404] : [200, value]
  }
  const { 'if-value': encoded, 'if-none-match': absent } = request.headers
  const expected = typeof encoded === 'string' ? Buffer.from(encoded, 'base64').toString() : null
  const write = { key, value: await text(request), ...((encoded ?? absent) !== undefined && { expected }) }
  try {
    const { result } = await node.propose(options.version < 2 ? write : { batch: [write] }, { timeoutMs })
    if (options.version >= 2) newCommands++
    return [result ? 200 : 412]
  } catch (error) {
    if (!(error instanceof RefusedError && error.reason === 'version-not-active')) throw error
    return [(await node.propose(write, { timeoutMs })).result ? 200 : 412]
  }
}

createServer((request, response) => {
  void handle(request)
    .catch((error: unknown) => [error instanceof RefusedError ? 503 : 504] as const)
    .then(([status, body]) => response.writeHead(status).end(body))
}).listen(options.httpPort, '127.0.0.1')
await member.stopped
