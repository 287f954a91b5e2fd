/** An upgrade: each node in turn is asked to end and is started again, while clients write to all of them. */

import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { allEqual, eventually, Processes } from './processes.ts'

const ids = [1, 2, 3]

test('a rolling restart under load fails no request beyond the election, and loses nothing acknowledged', async () => {
  const nodes = await Processes.start(ids.length)
  const clients = [...ids, ...ids].map((id, name) => new Client(nodes, id, name))
  const stop = async (): Promise<void> => void (await Promise.all(clients.map((client) => client.stop())))
  onTestFinished(stop)
  await allGoOn(clients)
  // Followers first, which takes no election at all.
  const leader = await nodes.leader(1)
  for (const id of ids.toSorted((a, b) => Number(a === leader) - Number(b === leader))) {
    const own = clients.filter((client) => client.id === id)
    for (const client of own) client.isNodeAway = true
    expect(await nodes.process(id).kill('SIGTERM')).toBe(0)
    await allGoOn(clients.filter((client) => client.id !== id))
    nodes.startNode(id)
    await nodes.ready(id)
    await allGoOn(own, 1)
    for (const client of own) client.isNodeAway = false
    await allGoOn(clients)
  }
  await stop()
  expect(clients.flatMap(({ failures }) => failures)).toEqual([])

  await allEqual(nodes, ids)
  await Promise.all(
    clients.map(async ({ id, acknowledged }) => {
      for (const key of acknowledged)
        expect((await nodes.ask(id, 'GET', `/kv/${key}?consistency=local`)).text).toBe(key)
    }),
  )
})

/** Waits until each of them has had so many more writes acknowledged. */
async function allGoOn(clients: readonly Client[], writes = 10): Promise<void> {
  await Promise.all(
    clients.map(({ id, acknowledged }) => {
      const wanted = acknowledged.length + writes
      return eventually(
        () => Promise.resolve(acknowledged.length >= wanted),
        () => `node ${id} takes no writes`,
      )
    }),
  )
}

/** Writes one key after the other to one node, and tries none of them again. */
class Client {
  readonly id: number
  readonly acknowledged: string[] = []
  /** What failed with no election between the success before it and the one after: terms tell that, however slow the machine is. */
  readonly failures: string[] = []
  /** From the signal until it serves again its node may refuse, or not answer. */
  isNodeAway = false
  #isStopped = false
  readonly #ended: Promise<void>

  constructor(nodes: Processes, id: number, name: number) {
    this.id = id
    this.#ended = this.#write(nodes, name)
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#ended
  }

  async #write(nodes: Processes, name: number): Promise<void> {
    const ask = (method: string, path: string, body?: string) =>
      nodes.ask(this.id, method, path, body).catch(() => null)
    let failed: string[] = []
    let term: unknown = null
    let termBeforeSuccess: unknown = null
    for (let i = 0; !this.#isStopped; i++) {
      const key = `${name}-${i}`
      const put = await ask('PUT', `/kv/${key}`, key)
      const termBefore = term
      term = (await ask('GET', '/status'))?.json['term']
      if (put?.status === 201) {
        this.acknowledged.push(key)
        if (term === termBeforeSuccess) this.failures.push(...failed)
        failed = []
        termBeforeSuccess = termBefore
      } else if (!this.isNodeAway) failed.push(`node ${this.id}, ${key}: ${put?.text ?? 'no answer'}`)
      // Leaves a node that starts some of the processor.
      await pause(5)
    }
  }
}
