import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { type Health, seededRandom } from 'quorate'
import type { GroupInfo, HostMetrics } from 'quorate/host'
import { formatAddress } from '../../examples/kv/address.ts'
import { dataDirectory, httpAddress, nodeName, raftAddress } from '../../examples/kv/cli/local-node.ts'
import { shardOf, shards } from '../../examples/sharded-kv/shard.ts'
import { type ClusterOptions, ProcessCluster } from './process-cluster.ts'
import type { Service } from './service.ts'

type HostStatus = HostMetrics & { readonly pid: number; readonly health: Health }

/** In each period, a different random subset of the shards receives requests, and the others can quiesce. */
const idlePeriodMs = 1500
const idleRatio = 0.7
const movesPerStep = 2

/** A cluster of examples/sharded-kv. */
export class ShardedKv extends ProcessCluster implements Service {
  readonly keys = 4 * shards.length
  readonly coverage = { 'completed replica moves': 0, 'observations of quiesced replicas': 0 }
  readonly #members: Readonly<Record<string, string>>
  readonly #random: () => number
  #idleShards = new Set<string>()
  #idleUntil = 0

  /** @param members - the proxy's addresses by node name */
  constructor(options: ClusterOptions, members: Readonly<Record<string, string>>, seed: number) {
    super(options, 'examples/sharded-kv/main.ts')
    this.#members = members
    this.#random = seededRandom(seed + 2)
  }

  protected spawn(id: number): ChildProcessWithoutNullStreams {
    const { port, directory, heartbeatMs, electionMs } = this.options
    const env = {
      NAME: nodeName(id),
      PORT: String(httpAddress(port, id).port),
      DIRECTORY: dataDirectory(directory, id),
      MEMBERS: JSON.stringify(this.#members),
      LISTEN: formatAddress(raftAddress(port, id)),
      URLS: JSON.stringify(Object.fromEntries(this.ids.map((peer) => [nodeName(peer), this.#url(peer)]))),
      OPTIONS: JSON.stringify({
        advertise: this.#members[nodeName(id)],
        heartbeatIntervalMs: heartbeatMs,
        electionTimeoutMs: electionMs,
        timeoutMs: 800,
        leases: true,
        // Short logs, so that replicas often catch up from snapshots.
        snapshots: { everyEntries: 100, trailingEntries: 10 },
      }),
    }
    return spawn(process.execPath, [this.program], { env, detached: true })
  }

  readonly isIdle = (key: string): boolean => {
    if (performance.now() >= this.#idleUntil) {
      this.#idleShards = new Set(shards.filter(() => this.#random() < idleRatio))
      this.#idleUntil = performance.now() + idlePeriodMs
    }
    return this.#idleShards.has(shardOf(key))
  }

  /** Returns the host with the most leaders. */
  async findLeader(): Promise<number | undefined> {
    const statuses = await this.#statuses()
    for (const status of statuses) this.coverage['observations of quiesced replicas'] += status?.quiesced ?? 0
    const leaders = statuses.map((status) => status?.leaders ?? 0)
    return this.ids[leaders.indexOf(Math.max(...leaders))]
  }

  reconfigure(): void {
    for (let i = 0; i < movesPerStep; i++) void this.#move()
    if (this.#random() < 0.3) void this.#request(this.#pick(this.ids), '/balance-leaders', { method: 'POST' })
  }

  /** Waits until all moves have completed, and every replica has served a linearizable read. */
  async waitUntilReady(): Promise<void> {
    const available = new Set<string>()
    let problem: string | null = null
    try {
      await this.waitUntil('all shards', async () => (problem = await this.#findProblem(available)) === null)
    } catch (error) {
      throw this.signal.aborted ? error : new Error(`${(error as Error).message}: ${String(problem)}`)
    }
  }

  /** Also verifies that every shard accepts a write. The final reads of the workload compare the data. */
  async waitForConvergence(): Promise<void> {
    await this.waitUntilReady()
    for (const shard of shards) {
      const write = () =>
        this.#request(this.#pick(this.ids), `/kv/${probeKey(shard)}`, { method: 'PUT', body: 'probe' })
      await this.waitUntil(`${shard} to accept a write`, async () => (await write())?.status === 200)
    }
  }

  /** @param available - the replicas that have already served a read, as `shard@host` */
  async #findProblem(available: Set<string>): Promise<string | null> {
    const statuses = await this.#statuses()
    const groups = (await this.#get<GroupInfo[]>(1, '/shards')) ?? []
    const moving = groups.find(({ isMoving }) => isMoving)
    if (moving !== undefined) return `a move is incomplete: ${JSON.stringify(moving)}`
    if (groups.length < shards.length) return `n1 lists ${groups.length} of ${shards.length} shards`
    for (const [i, id] of this.ids.entries()) {
      const [name, status] = [nodeName(id), statuses[i]]
      if (status?.health !== 'ready') return `${name} is ${status?.health ?? 'unreachable'}`
      const hosted = groups.filter(({ hosts }) => hosts.includes(name))
      const { replicas, failed, moving: moves } = status
      if (replicas !== hosted.length || failed + moves > 0)
        return `${name} has ${replicas} of ${hosted.length} replicas, ${failed} failed and ${moves} moving`
      const problems = await Promise.all(hosted.map((group) => this.#probe(id, group.name, available)))
      const problem = problems.find((text) => text !== null)
      if (problem !== undefined) return problem
    }
    return null
  }

  async #probe(id: number, shard: string, available: Set<string>): Promise<string | null> {
    const replica = `${shard}@${nodeName(id)}`
    if (available.has(replica)) return null
    const response = await this.#request(id, `/kv/${probeKey(shard)}`, { redirect: 'manual' })
    if (response?.status === 200 || response?.status === 404) available.add(replica)
    return available.has(replica) ? null : `${replica} is unavailable: ${JSON.stringify(response)}`
  }

  /** Gives a shard three random hosts, which may replace several replicas at once. */
  async #move(): Promise<void> {
    const [id, shard] = [this.#pick(this.ids), this.#pick(shards)]
    const hosts = new Set<string>()
    while (hosts.size < 3) hosts.add(nodeName(this.#pick(this.ids)))
    const before = (await this.#get<GroupInfo[]>(id, '/shards'))?.find(({ name }) => name === shard)
    if (before === undefined || before.target.every((name) => hosts.has(name))) return
    const init = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify([...hosts]),
    }
    const response = await this.#request(id, `/shards/${shard}/hosts`, init, 30_000)
    if (response?.status === 200) this.coverage['completed replica moves']++
  }

  #statuses(): Promise<(HostStatus | null)[]> {
    return Promise.all(
      this.ids.map(async (id) => {
        const status = await this.#get<HostStatus>(id, '/status')
        // The port may belong to another cluster, which must not receive the load.
        return status?.pid === this.pid(id) ? status : null
      }),
    )
  }

  async #get<T>(id: number, path: string): Promise<T | null> {
    const response = await this.#request(id, path, {}, 500)
    return response?.status === 200 ? (JSON.parse(response.body) as T) : null
  }

  /** Returns `null` if the host does not respond. */
  #request(
    id: number,
    path: string,
    init: RequestInit,
    timeoutMs = 2000,
  ): Promise<{ status: number; body: string } | null> {
    return fetch(this.#url(id) + path, { ...init, signal: AbortSignal.timeout(timeoutMs) })
      .then(async (response) => ({ status: response.status, body: await response.text() }))
      .catch(() => null)
  }

  #url(id: number): string {
    return `http://${formatAddress(httpAddress(this.options.port, id))}`
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random() * items.length)] as T
  }
}

/** Returns a key of the shard that the workload does not use. */
function probeKey(shard: string): string {
  for (let i = 0; ; i++) if (shardOf(`probe-${i}`) === shard) return `probe-${i}`
}
