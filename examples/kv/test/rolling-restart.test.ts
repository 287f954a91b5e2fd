import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { eventually, TestCluster } from './support/cluster.ts'

const ids = [1, 2, 3]

test('a rolling restart loses no acknowledged write and fails requests only during an election', async () => {
  const cluster = await TestCluster.start(ids.length)
  const clients = [...ids, ...ids].map((id, name) => new Client(cluster, id, name))
  const stop = async (): Promise<void> => void (await Promise.all(clients.map((client) => client.stop())))
  onTestFinished(stop)
  await waitForWrites(clients)
  // Restart the followers first, which needs no election.
  const leader = await cluster.leader(1)
  for (const id of ids.toSorted((a, b) => Number(a === leader) - Number(b === leader))) {
    const affected = clients.filter((client) => client.id === id)
    for (const client of affected) client.isRestarting = true
    expect(await cluster.process(id).kill('SIGTERM')).toBe(0)
    await waitForWrites(clients.filter((client) => client.id !== id))
    cluster.startNode(id)
    await cluster.ready(id)
    await waitForWrites(affected, 1)
    for (const client of affected) client.isRestarting = false
    await waitForWrites(clients)
  }
  await stop()
  expect(clients.flatMap(({ failures }) => failures)).toEqual([])

  await cluster.converged(ids)
  await Promise.all(
    clients.map(async ({ id, acknowledged }) => {
      for (const key of acknowledged)
        expect((await cluster.request(id, 'GET', `/kv/${key}?consistency=local`)).text).toBe(key)
    }),
  )
})

/** Waits until each client has had `writes` more writes acknowledged. */
async function waitForWrites(clients: readonly Client[], writes = 10): Promise<void> {
  await Promise.all(
    clients.map(({ id, acknowledged }) => {
      const target = acknowledged.length + writes
      return eventually(
        () => acknowledged.length >= target,
        () => `node ${id} does not acknowledge writes`,
      )
    }),
  )
}

/** Writes distinct keys to one node, sequentially and without retries. */
class Client {
  readonly id: number
  readonly acknowledged: string[] = []
  /** Failures between two successes in the same term, which an election cannot explain. */
  readonly failures: string[] = []
  /** Set while this client's node restarts and failures are expected. */
  isRestarting = false
  #isStopped = false
  readonly #ended: Promise<void>

  constructor(cluster: TestCluster, id: number, name: number) {
    this.id = id
    this.#ended = this.#write(cluster, name)
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#ended
  }

  async #write(cluster: TestCluster, name: number): Promise<void> {
    const request = (method: string, path: string, body?: string) =>
      cluster.request(this.id, method, path, body).catch(() => null)
    let failed: string[] = []
    let term: unknown = null
    let termBeforeSuccess: unknown = null
    for (let i = 0; !this.#isStopped; i++) {
      const key = `${name}-${i}`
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
      await sleep(5)
    }
  }
}
