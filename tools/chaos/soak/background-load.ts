/** Background writes for the soak and failover tests. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Address } from '../../../examples/kv/address.ts'
import { NodeClient } from '../../../examples/kv/client.ts'

interface LoadOptions {
  readonly addresses: readonly Address[]
  readonly connections: number
  /** Total writes per second. Unlimited by default. */
  readonly rate?: number
  /** Called for each write. `sentAt` is a `performance.now()` timestamp. */
  readonly onResult: (succeeded: boolean, sentAt: number) => void
}

const keys = 10_000
const body = 'x'.repeat(100)
const retryDelayMs = 20

/** Starts writing and returns a function that stops the load. */
export function startLoad({ addresses, connections, rate = Infinity, onResult }: LoadOptions): () => void {
  const clients = addresses.map((address) => new NodeClient(address))
  const stopped = new AbortController()
  let nextKey = 0
  let nextSendAt = performance.now()

  async function writeLoop(client: NodeClient): Promise<void> {
    for (;;) {
      // After a stall, catch up on at most one second of missed writes.
      nextSendAt = Math.max(nextSendAt + 1000 / rate, performance.now() - 1000)
      const waitMs = nextSendAt - performance.now()
      if (waitMs > 0) await sleep(waitMs, null, { ref: false })
      if (stopped.signal.aborted) return
      const sentAt = performance.now()
      const path = `/kv/load-${nextKey++ % keys}`
      const response = await client.request({ method: 'PUT', path, body }, 30_000).catch(() => null)
      const succeeded = response !== null && response.status < 300
      onResult(succeeded, sentAt)
      if (!succeeded) await sleep(retryDelayMs)
    }
  }

  for (let i = 0; i < connections; i++) void writeLoop(clients[i % clients.length] as NodeClient)
  return () => {
    stopped.abort()
    for (const client of clients) client.close()
  }
}
