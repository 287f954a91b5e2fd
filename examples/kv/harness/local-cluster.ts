/** A disposable cluster of the KV service. */

import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { NodeStatus } from '../api.ts'
import { httpAddress, type LocalClusterOptions, nodeName, spawnNode } from '../cli/local-node.ts'
import { fetchStatus } from '../client.ts'
import { buildBundle } from './bundle.ts'
import { ProcessCluster } from './process-cluster.ts'

interface Options extends LocalClusterOptions {
  /** Returns additional `kv start` arguments for a node. */
  readonly extraArgs?: (id: number) => readonly string[]
}

/** A node counts as caught up if it is fewer than this many entries behind. */
const maxLag = 2000

export class LocalCluster extends ProcessCluster {
  readonly #extraArgs: Options['extraArgs']
  readonly #bundle: string

  private constructor(options: Options, bundle: string) {
    super(options)
    this.#extraArgs = options.extraArgs
    this.#bundle = bundle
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
    await cluster.runTest(() => test(cluster))
  }

  protected spawn(id: number): ChildProcessWithoutNullStreams {
    return spawnNode([this.#bundle], this.options, id, ['--verbose', ...(this.#extraArgs?.(id) ?? [])])
  }

  /** Returns a node's status, or `null` if it does not respond. */
  async status(
    id: number,
    { timeoutMs = 2000, digest = false }: { timeoutMs?: number; digest?: boolean } = {},
  ): Promise<NodeStatus | null> {
    const status = await fetchStatus(httpAddress(this.options.port, id), timeoutMs, { digest })
    // The port may belong to another cluster, which must not receive the load.
    return status?.pid === this.pid(id) ? status : null
  }

  waitUntilReady(): Promise<unknown> {
    return this.waitForLeader()
  }

  /** Waits until all initial members are ready, agree on a leader and have caught up. Returns the leader's number. */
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
}
