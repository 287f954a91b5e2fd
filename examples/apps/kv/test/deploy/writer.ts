import { setTimeout as sleep } from 'node:timers/promises'
import { eventually, type TestCluster } from '../support/cluster.ts'

/** Writes distinct keys to one node, sequentially and without retries. Each value equals its key. */
export class Writer {
  readonly id: number
  readonly acknowledged: string[] = []
  /** Failures between two successes in the same term, which an election cannot explain. */
  readonly failures: string[] = []
  /** Set while the node restarts and failures are expected. */
  isRestarting = false
  #isStopped = false
  readonly #ended: Promise<void>

  constructor(cluster: TestCluster, id: number) {
    this.id = id
    this.#ended = this.#write(cluster)
  }

  /** Waits until two more writes are acknowledged, one of which started after this call. */
  progress(): Promise<void> {
    const target = this.acknowledged.length + 2
    return eventually(
      () => this.acknowledged.length >= target,
      () => `node ${this.id} does not acknowledge writes`,
    )
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#ended
  }

  async #write(cluster: TestCluster): Promise<void> {
    const request = (method: string, path: string, body?: string) =>
      cluster.request(this.id, method, path, body).catch(() => null)
    let failed: string[] = []
    let term: unknown = null
    let termBeforeSuccess: unknown = null
    for (let i = 0; !this.#isStopped; i++) {
      const key = `${this.id}-${i}`
      const put = await request('PUT', `/kv/${key}`, key)
      const termBefore = term
      term = (await request('GET', '/status'))?.json['term']
      if (put?.status === 201) {
        this.acknowledged.push(key)
        if (term === termBeforeSuccess) this.failures.push(...failed)
        failed = []
        termBeforeSuccess = termBefore
      } else if (!this.isRestarting) failed.push(`node ${this.id}, ${key}: ${put?.text ?? 'no response'}`)
      // Leave CPU time for the restarting node.
      await sleep(100)
    }
  }
}
