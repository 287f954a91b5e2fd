/**
 * The processes of the service, which run the installed tarball and reach each other through the fault proxy.
 */

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { pack } from '../../../../../../tools/check-package/project.ts'
import { sum } from '../../../../../../tools/support/statistics.ts'
import { formatAddress } from '../../../address.ts'
import { dataDirectory, httpAddress, nodeIds, nodeName, raftAddress } from '../../../cli/local-node.ts'
import { type ClusterOptions, ProcessCluster } from '../process-cluster.ts'
import { FaultProxy } from '../proxy.ts'
import type { Outcome, ServiceOptions, ServiceStatus } from './service-process.ts'

export interface DeploymentOptions extends Omit<ClusterOptions, 'nodes'> {
  readonly tarball?: string
  readonly repeatTransfers?: true
}

/** The numbers of the processes, after the three initial members. */
export const extraMembers = [4, 5]
export const clients = [6, 7]

const run = promisify(execFile)

export const newSecret = (): string => randomBytes(24).toString('base64')

export class Deployment extends ProcessCluster {
  readonly proxy = new FaultProxy(({ remoteAddress = '' }) =>
    remoteAddress.startsWith('127.0.1.') ? nodeName(Number(remoteAddress.split('.')[3])) : 'operator',
  )
  /** The members that should be running. */
  members = this.ids
  /** The secrets and the release of the processes that start from now on. */
  secret = [newSecret()]
  #release = 1
  #addresses: Readonly<Record<string, string>> = {}
  readonly #pendingCalls = new Map<number, number>()
  readonly #settings: DeploymentOptions

  constructor(options: DeploymentOptions) {
    super({ ...options, nodes: 3 }, 'examples/apps/kv/test/chaos/soak/service-process.ts', ['quorate-raft'])
    this.#settings = options
  }

  get processes(): number[] {
    return [...this.members, ...clients]
  }

  get release(): number {
    return this.#release
  }

  override async run(test: () => Promise<boolean>): Promise<void> {
    const { directory, port } = this.options
    const tarball = resolve(this.#settings.tarball ?? (await pack(directory)).tarball)
    await run('npm', ['install', '--prefix', directory, '--prefer-offline', '--no-audit', tarball])
    this.#addresses = await this.proxy.listen(nodeIds(5), (id) => raftAddress(port, id).port)
    try {
      await super.run(test)
    } finally {
      this.proxy.close()
    }
  }

  /** Edits the program. Running processes keep the code that they have loaded. */
  editCode(): void {
    const code = readFileSync(this.program, 'utf8')
    const edited = code.replace(`var release = ${this.#release};`, `var release = ${++this.#release};`)
    if (edited === code) throw new Error(`Cannot find the release number in ${this.program}`)
    writeFileSync(this.program, edited)
  }

  protected args(id: number): string[] {
    const { directory, port, heartbeatMs, electionMs } = this.options
    const address = (member: number): string => this.#addresses[nodeName(member)] as string
    const options: ServiceOptions = {
      name: nodeName(id),
      httpPort: httpAddress(port, id).port,
      localAddress: `127.0.1.${id}`,
      members: Object.fromEntries(this.ids.map((member) => [nodeName(member), address(member)])),
      secret: this.secret,
      member: clients.includes(id)
        ? null
        : {
            directory: dataDirectory(directory, id),
            listen: formatAddress(raftAddress(port, id)),
            advertise: address(id),
            heartbeatIntervalMs: heartbeatMs,
            electionTimeoutMs: electionMs,
          },
      repeatTransfers: this.#settings.repeatTransfers === true,
    }
    return ['--expose-gc', this.program, JSON.stringify(options)]
  }

  /** Runs the installed `quorate-raft` command, and returns its output. Throws unless it exits with 0. */
  async quorate(...args: string[]): Promise<string> {
    const command = join(this.options.directory, 'node_modules/.bin/quorate-raft')
    const env = {
      ...process.env,
      QUORATE_ENDPOINTS: this.members.map((id) => this.#addresses[nodeName(id)]).join(),
      QUORATE_SECRET: this.secret.join('\n'),
    }
    return (await run(command, args, { env, signal: this.signal })).stdout
  }

  /** Sends an HTTP request to a process. Throws if there is no response. */
  async request<Result>(id: number, path: string, body?: unknown, timeoutMs = 60_000): Promise<Result> {
    const response = await fetch(`http://${formatAddress(httpAddress(this.options.port, id))}${path}`, {
      signal: AbortSignal.timeout(timeoutMs),
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    })
    return (await response.json()) as Result
  }

  /**
   * Calls a method of a machine through a random process. It avoids one that hangs, which would soon block
   * all callers.
   */
  async call<Result>(machine: string, method: string, ...args: unknown[]): Promise<Outcome<Result>> {
    const pending = (id: number): number => this.#pendingCalls.get(id) ?? 0
    const fewest = Math.min(...this.processes.map(pending))
    const id = pick(this.processes.filter((one) => pending(one) < fewest + 4))
    this.#pendingCalls.set(id, pending(id) + 1)
    try {
      return await this.request<Outcome<Result>>(id, '/', [machine, method, ...args])
    } catch (error) {
      const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
      // A process that is down has not received the request.
      return { type: code === 'ECONNREFUSED' ? 'refused' : 'unknown', message: code ?? String(error) }
    } finally {
      this.#pendingCalls.set(id, pending(id) - 1)
    }
  }

  /** Repeats a call until it is acknowledged, so the method must be idempotent. */
  async retry<Result>(machine: string, method: string, ...args: unknown[]): Promise<Result> {
    let result: Result | undefined
    await this.waitUntil(`${machine}.${method} to succeed`, async () => {
      const outcome = await this.call<Result>(machine, method, ...args)
      if (outcome.type === 'rejected') throw new Error(`${machine}.${method}: ${outcome.message}`)
      if (outcome.type === 'acknowledged') result = outcome.result
      return outcome.type === 'acknowledged'
    })
    return result as Result
  }

  /** Waits until the status of each of these processes meets a condition. */
  async waitForEach(
    ids: readonly number[],
    description: string,
    condition: (status: ServiceStatus, id: number) => boolean,
  ): Promise<void> {
    for (const id of ids)
      await this.waitUntil(`${nodeName(id)} ${description}`, async () => {
        const status = await this.status(id)
        return status !== null && condition(status, id)
      })
  }

  waitUntilReady(ids = this.members): Promise<void> {
    return this.waitForEach(ids, 'to be ready', ({ health }) => health === 'ready')
  }

  async status(id: number): Promise<ServiceStatus | null> {
    const status = await this.request<ServiceStatus>(id, '/status', undefined, 5000).catch(() => null)
    // The port may belong to another cluster.
    return status?.pid === this.pid(id) ? status : null
  }

  async leader(): Promise<number> {
    let terms: number[] = []
    await this.waitUntil('a leader', async () => {
      terms = await Promise.all(this.members.map(async (id) => (await this.status(id))?.leaderTerm ?? 0))
      return terms.some((term) => term > 0)
    })
    return this.members[terms.indexOf(Math.max(...terms))] as number
  }

  diskMiB(id: number): number {
    if (clients.includes(id)) return 0
    const directory = dataDirectory(this.options.directory, id)
    const files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    // Compaction may delete a file between the listing and the stat call.
    const sizes = files.map((file) => statSync(join(directory, file), { throwIfNoEntry: false })?.size ?? 0)
    return sum(sizes) / 2 ** 20
  }
}

export function randomInteger(limit: number): number {
  return Math.floor(Math.random() * limit)
}

export function pick<T>(items: readonly T[]): T {
  return items[randomInteger(items.length)] as T
}
