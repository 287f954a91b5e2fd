/** A disposable cluster of processes for the chaos tool and the benchmarks. The service does not import it. */

import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { createWriteStream, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Address } from '../address.ts'
import type { NodeStatus } from '../api.ts'
import {
  dataDirectory,
  httpAddress,
  type LocalClusterOptions,
  nodeIds,
  nodeName,
  spawnNode,
} from '../cli/local-node.ts'
import { shutdownSignal } from '../cli/program.ts'
import { fetchStatus } from '../client.ts'
import { buildBundle } from './bundle.ts'

interface Options extends LocalClusterOptions {
  /** Returns additional `kv start` arguments for a node. */
  readonly extraArgs?: (id: number) => readonly string[]
}

/** A node counts as caught up if it is fewer than this many entries behind. */
const maxLag = 2000
const waitTimeoutMs = 60_000

export class LocalCluster {
  readonly options: Options
  /** Numbers and HTTP addresses of the founders. A node keeps its number when it rejoins under a new Raft ID. */
  readonly ids: readonly number[]
  readonly addresses: readonly Address[]
  /** One message for each node that exited without being killed. */
  readonly unexpectedExits: string[] = []
  readonly #failed = new AbortController()
  /** Aborts on Ctrl-C or when a node exits unexpectedly. */
  readonly signal = AbortSignal.any([shutdownSignal, this.#failed.signal])
  readonly #bundle: string
  readonly #running = new Map<number, ChildProcess>()
  readonly #logsClosed: Promise<void>[] = []

  private constructor(options: Options, bundle: string) {
    this.options = options
    this.#bundle = bundle
    this.ids = nodeIds(options.nodes)
    this.addresses = this.ids.map((id) => httpAddress(options.port, id))
  }

  /**
   * Starts a cluster in a temporary directory, calls `test`, and kills the cluster. Unless `test`
   * returns true, keeps the directory for inspection and sets the exit code to 1.
   */
  static async run(
    options: Omit<Options, 'directory'>,
    test: (cluster: LocalCluster) => Promise<boolean>,
  ): Promise<void> {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-kv-'))
    const cluster = new LocalCluster({ ...options, directory }, await buildBundle(directory))
    let passed = false
    try {
      for (const id of cluster.ids) cluster.start(id)
      await cluster.waitForLeader()
      passed = await test(cluster)
    } finally {
      for (const id of cluster.#running.keys()) cluster.kill(id)
      await Promise.all(cluster.#logsClosed)
      if (passed) rmSync(directory, { recursive: true })
      else {
        console.error(`Logs and data are kept in ${directory}`)
        process.exitCode = 1
      }
    }
  }

  /** Starts a node unless it is running. Its output goes to `<name>.log`. */
  start(id: number): void {
    if (this.#running.has(id)) return
    const child = spawnNode([this.#bundle], this.options, id, [
      '--verbose',
      ...(this.options.extraArgs?.(id) ?? []),
    ])
    this.#running.set(id, child)
    const log = createWriteStream(join(this.options.directory, `${nodeName(id)}.log`), { flags: 'a' })
    this.#logsClosed.push(new Promise((resolve) => log.once('close', resolve)))
    child.stdout.pipe(log, { end: false })
    child.stderr.pipe(log, { end: false })
    let lastLine = 'no output'
    createInterface(child.stderr).on('line', (line) => (lastLine = line || lastLine))
    child.once('close', (code, signal) => {
      log.end()
      if (this.#running.get(id) !== child) return
      this.#running.delete(id)
      const message = `node ${nodeName(id)} exited unexpectedly with ${signal ?? `code ${code}`}: ${lastLine}`
      this.unexpectedExits.push(message)
      this.#failed.abort(new Error(message))
    })
  }

  kill(id: number): void {
    this.#running.get(id)?.kill('SIGKILL')
    this.#running.delete(id)
  }

  /** Kills a node and deletes its data. */
  async wipe(id: number): Promise<void> {
    const child = this.#running.get(id)
    this.kill(id)
    if (child !== undefined) await once(child, 'close')
    rmSync(dataDirectory(this.options.directory, id), { recursive: true, force: true })
  }

  pause(id: number): void {
    this.#running.get(id)?.kill('SIGSTOP')
  }

  resume(id: number): void {
    this.#running.get(id)?.kill('SIGCONT')
  }

  /** Returns a node's status, or `null` if it does not respond. */
  async status(
    id: number,
    { timeoutMs = 2000, digest = false }: { timeoutMs?: number; digest?: boolean } = {},
  ): Promise<NodeStatus | null> {
    const status = await fetchStatus(httpAddress(this.options.port, id), timeoutMs, { digest })
    // The port may belong to another cluster, which must not receive the load.
    return status?.pid === this.#running.get(id)?.pid ? status : null
  }

  /** Waits until all founders are ready, agree on a leader and have caught up. Returns the leader's number. */
  waitForLeader(): Promise<number> {
    return this.waitFor('all nodes to follow one leader', async () => {
      const statuses = await Promise.all(this.ids.map((id) => this.status(id)))
      const leader = this.ids.find((id) => nodeName(id) === statuses[0]?.leader)
      const commit = Math.max(...statuses.map((status) => status?.commit ?? 0))
      const isFollowing = (status: NodeStatus | null): boolean =>
        status?.health === 'ready' &&
        status.leader === statuses[0]?.leader &&
        commit - status.applied < maxLag
      return statuses.every(isFollowing) ? (leader ?? null) : null
    })
  }

  /** Polls until `probe` returns a non-null value. Throws on timeout or when `signal` aborts. */
  async waitFor<T>(description: string, probe: () => Promise<T | null> | T | null): Promise<T> {
    const timeoutMs = Math.max(waitTimeoutMs, 20 * this.options.electionMs)
    const deadline = performance.now() + timeoutMs
    while (performance.now() < deadline) {
      this.signal.throwIfAborted()
      const result = await probe()
      if (result !== null) return result
      await sleep(100)
    }
    throw new Error(`Timed out after ${timeoutMs} ms waiting for ${description}`)
  }
}
