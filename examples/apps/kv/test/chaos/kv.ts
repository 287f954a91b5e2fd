import type { NodeStatus } from '../../api.ts'
import { httpAddress, startArgs } from '../../cli/local-node.ts'
import { fetchStatus } from '../../client.ts'
import { type ClusterOptions, ProcessCluster } from './process-cluster.ts'

/** A node counts as caught up if it is fewer than this many entries behind. */
const maxLag = 2000

/** A cluster of examples/apps/kv. */
export class Kv extends ProcessCluster {
  readonly #extraArgs: readonly string[]

  /** @param extraArgs - additional arguments of `kv start` */
  constructor(options: ClusterOptions, extraArgs: readonly string[] = []) {
    super(options, 'examples/apps/kv/main.ts')
    this.#extraArgs = extraArgs
  }

  protected args(id: number): string[] {
    return [this.program, ...startArgs(this.options, id), '--verbose', ...this.#extraArgs]
  }

  /** Returns the status of each node, or `null` if it does not respond. */
  statuses({ timeoutMs = 2000, digest = false } = {}): Promise<(NodeStatus | null)[]> {
    return Promise.all(
      this.ids.map(async (id) => {
        const status = await fetchStatus(httpAddress(this.options.port, id), timeoutMs, { digest })
        // The port may belong to another cluster, which must not receive the load.
        return status?.pid === this.pid(id) ? status : null
      }),
    )
  }

  waitUntilReady(): Promise<void> {
    return this.waitUntil('all nodes to follow one leader', async () => {
      const statuses = await this.statuses()
      const commit = Math.max(...statuses.map((status) => status?.commit ?? 0))
      return statuses.every(
        (status) =>
          status?.health === 'ready' &&
          status.leader === statuses[0]?.leader &&
          commit - status.applied < maxLag,
      )
    })
  }

  async findLeader(): Promise<number | undefined> {
    const [leader] = (await this.statuses({ timeoutMs: 500 }))
      .flatMap((status, i) => (status?.role === 'leader' ? { id: this.ids[i], term: status.term } : []))
      .sort((a, b) => b.term - a.term)
    return leader?.id
  }

  waitForConvergence(): Promise<void> {
    return this.waitUntil('all replicas to have the same state', async () => {
      const statuses = await this.statuses({ digest: true })
      const states = new Set(statuses.map((status) => status && `${status.applied} ${status.digest}`))
      return states.size === 1 && !states.has(null)
    })
  }
}
