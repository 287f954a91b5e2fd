/** Measures write throughput and latency with autocannon. */

import autocannon from 'autocannon'
import { type Address, formatAddress } from '../../examples/kv/address.ts'
import { tokenHeaders } from '../../examples/kv/token.ts'
import { Latencies, type LatencySummary } from './latencies.ts'

export interface Load {
  /** Number of requests in flight. */
  readonly connections: number
  readonly seconds: number
  readonly keys: number
  readonly valueBytes: number
  readonly signal: AbortSignal
}

interface ThroughputOptions extends Load {
  /** Connections are assigned to these addresses round-robin. */
  readonly addresses: readonly Address[]
}

export interface ThroughputReport extends LatencySummary {
  readonly connections: number
  readonly seconds: number
  readonly puts: number
  readonly failed: number
  readonly putsPerSecond: number
}

/** Writes with one request in flight per connection, after a warm-up of a tenth of `seconds`. */
export async function measureThroughput(options: ThroughputOptions): Promise<ThroughputReport> {
  const { addresses, connections, keys, signal } = options
  const body = Buffer.alloc(options.valueBytes, 'x')
  const warmUpSeconds = options.seconds / 10
  const start = performance.now() + warmUpSeconds * 1000
  // autocannon's own histogram has a resolution of 1 ms, which is too coarse on loopback.
  const latencies = new Latencies()
  let nextKey = 0

  const { errors, non2xx } = await new Promise<autocannon.Result>((resolve, reject) => {
    const stop = (): void => instance.stop()
    const instance = autocannon(
      {
        // autocannon accepts a list of URLs, but its type declarations do not.
        url: addresses.map((address) => `http://${formatAddress(address)}`) as unknown as string,
        headers: tokenHeaders(),
        connections,
        duration: warmUpSeconds + options.seconds,
        sampleInt: 100,
        requests: [
          {
            setupRequest: (request) => ({
              ...request,
              method: 'PUT',
              path: `/kv/bench-${nextKey++ % keys}`,
              body,
            }),
          },
        ],
      },
      (error: Error | null, result) => {
        signal.removeEventListener('abort', stop)
        if (error) reject(error)
        else resolve(result)
      },
    )
    signal.addEventListener('abort', stop)
    instance.on('response', (_client, status, _bytes, ms) => {
      if (status < 300 && performance.now() >= start) latencies.record(ms)
    })
  })

  const seconds = Math.max(Math.round(performance.now() - start), 1) / 1000
  const puts = latencies.count
  return {
    connections,
    seconds,
    puts,
    failed: errors + non2xx,
    putsPerSecond: Math.round(puts / seconds),
    ...latencies.summary(),
  }
}
