/**
 * One process of the service, either a member or a client. It passes HTTP requests on to the machines,
 * competes for a lock, runs a job, watches the bank and follows the map. It exits if one of those breaks a
 * guarantee.
 */

import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'quorate-raft/client'
import { CommandRejectedError, type Health, OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { HandlerError, LockLostError } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { followedPrefix, jobIntervalMs, machines, type Receipt } from './machines.ts'

export interface ServiceOptions {
  readonly name: string
  readonly httpPort: number
  /** The source address of outgoing connections, by which the proxy recognizes this process. */
  readonly localAddress: string
  readonly members: Readonly<Record<string, string>>
  readonly secret: readonly string[]
  /** `null` for a client. */
  readonly member: {
    readonly directory: string
    readonly listen: string
    readonly advertise: string
    readonly heartbeatIntervalMs: number
    readonly electionTimeoutMs: number
  } | null
  readonly repeatTransfers: boolean
}

export interface ServiceStatus {
  readonly pid: number
  readonly health: Health | 'connecting'
  /** The term that this process leads, or 0. */
  readonly leaderTerm: number
  /** How often this process has held the lock. */
  readonly lockGrants: number
  /** The sequence number of the last transfer that the watcher has received. */
  readonly watched: number | null
}

export interface Footprint {
  /** The heap and the buffers, after a garbage collection. */
  readonly memoryMiB: number
  /** File descriptors and timers. */
  readonly handles: number
}

export type Outcome<Result = unknown> =
  | { readonly type: 'acknowledged'; readonly result: Result }
  | { readonly type: 'rejected' | 'refused' | 'unknown'; readonly message: string }

const options = JSON.parse(process.argv[2] as string) as ServiceOptions
const { name, members, secret, localAddress } = options

// The proxy cannot read the dialer's name from an encrypted handshake.
// oxlint-disable-next-line typescript/unbound-method -- it is called with the socket as `this`
const { connect: connectSocket } = Socket.prototype
Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
  Object.assign(args.flat()[0] as object, { localAddress })
  return Reflect.apply(connectSocket, this, args) as Socket
}

const log = (message: unknown): void => console.log(new Date().toISOString(), message)
const logLine = ({ err }: Readonly<Record<string, unknown>>, message: string): void =>
  log(err instanceof Error ? `${message}: ${err.message}` : message)
const common = {
  name,
  secret,
  machines,
  timeoutMs: 30_000,
  logger: { info: logLine, warn: logLine, error: logLine },
}
const member =
  options.member === null
    ? await connect({ ...common, endpoints: Object.values(members) })
    : await openNode({
        ...common,
        ...options.member,
        members,
        // Small limits make snapshots, their transfer and the deletion of segments frequent at a modest load.
        snapshots: { everyEntries: 500, trailingEntries: 100 },
        wal: { segmentSize: 2 ** 20 },
      })
const node = 'status' in member ? member : null
const { bank, resource, values, locks, jobs } = member.machines

let isStopping = false
let lockGrants = 0
let watched: number | null = null
let copy: ReadonlyMap<string, string> = new Map()

async function watchBank(): Promise<void> {
  for await (const { event } of bank.watch()) {
    const { sequence } = event as Receipt
    assert(watched === null || sequence === watched + 1, `watched transfer ${sequence} after ${watched}`)
    watched = sequence
  }
}

async function followMap(): Promise<void> {
  for await (const { entries } of values.follow({ prefix: followedPrefix })) copy = entries
}

async function competeForLock(): Promise<void> {
  for (;;) {
    try {
      await locks.request('resource', async ({ token, signal }) => {
        lockGrants++
        for (let i = 0; i < 2; i++) {
          const isLatest = await resource.use(token)
          // After a pause of the process, this also lets the overdue timer of the lease abort the signal.
          await sleep(400)
          assert(isLatest || signal.aborted, `the lock passed on while token ${token} was still held`)
        }
      })
    } catch (error) {
      if (![LockLostError, RefusedError, OutcomeUnknownError].some((type) => error instanceof type))
        throw error
      log(`lock request: ${String(error)}`)
    }
    if (isStopping) return
    await sleep(500)
  }
}

function fail(error: unknown): never {
  log(error)
  console.error(String(error))
  process.exit(1)
}

async function call([machine, method, ...args]: [string, string, ...unknown[]]): Promise<Outcome> {
  const client = Reflect.get(member.machines, machine) as Record<string, (...args: unknown[]) => unknown>
  try {
    if (options.repeatTransfers && method === 'transfer' && Math.random() < 0.01)
      await client[method]?.(...args)
    return { type: 'acknowledged', result: await client[method]?.(...args) }
  } catch (error) {
    const message = String(error)
    if (error instanceof CommandRejectedError || error instanceof HandlerError)
      return { type: 'rejected', message }
    if (error instanceof RefusedError) return { type: 'refused', message }
    if (error instanceof OutcomeUnknownError) return { type: 'unknown', message }
    throw error
  }
}

async function handle(request: IncomingMessage): Promise<unknown> {
  switch (request.url as string) {
    case '/status': {
      const status = node?.status()
      const leaderTerm = status?.role === 'leader' ? status.term : 0
      const health = member.health()
      return { pid: process.pid, health, leaderTerm, lockGrants, watched } satisfies ServiceStatus
    }
    case '/footprint': {
      gc?.()
      const { heapUsed, external } = process.memoryUsage()
      const timers = process.getActiveResourcesInfo().filter((type) => type === 'Timeout')
      const handles = readdirSync('/proc/self/fd').length + timers.length
      return { memoryMiB: (heapUsed + external) / 2 ** 20, handles } satisfies Footprint
    }
    case '/copy':
      return Object.fromEntries(copy)
    default:
      // If the caller has disconnected, nobody receives the response.
      return json(request).then(
        (body) => call(body as Parameters<typeof call>[0]),
        () => null,
      )
  }
}

const server = createServer((request, response) => {
  handle(request).then((body) => response.end(JSON.stringify(body)), fail)
}).listen(options.httpPort, '127.0.0.1')

jobs.schedule('slots', { everyMs: jobIntervalMs, missed: 'all', maxAttempts: 100 }, ({ slot, signal }) =>
  resource.with({ signal }).recordSlot(slot),
)
for (const task of [watchBank, followMap, competeForLock])
  task()
    .then(() => assert(isStopping, `${task.name} has ended`))
    .catch((error: unknown) => {
      // Scaling down removes a member before it stops it.
      const isExpected = error instanceof RefusedError && (isStopping || error.reason === 'removed')
      if (!isExpected) fail(error)
    })

/**
 * Follows the operations guide. The process must then exit by itself, which shows that no handle is left
 * open.
 */
async function shutDown(isLeaving: boolean): Promise<void> {
  isStopping = true
  server.close()
  if (!('status' in member)) await member.close()
  else if (isLeaving) await member.leave({ timeoutMs: 50_000 })
  else await member.stop()
  server.closeAllConnections()
}

process.once('SIGTERM', () => void shutDown(false).catch(fail))
process.once('SIGUSR2', () => void shutDown(true).catch(fail))
member.stopped.catch(fail)
