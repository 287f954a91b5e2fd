import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import { registerRaftMetrics } from '../../../metrics/prom-client.ts'
import { type Counters, latencyBounds } from '../api.ts'
import { type Service, storeSize } from './service.ts'

/** The Prometheus metrics of one node, and the counters of the `watch` dashboard. */
export class Metrics {
  readonly registry = new Registry()
  #elections = 0
  readonly #sent: Record<number, number> = {}
  readonly #received: Record<number, number> = {}
  readonly #requests = new Counter({
    ...this.#config('requests_total', 'Key requests'),
    labelNames: ['operation', 'outcome'],
  })
  readonly #duration = new Histogram<string>({
    ...this.#config('request_duration_seconds', 'Latency of key requests'),
    labelNames: ['operation'],
    buckets: latencyBounds,
  })

  constructor(service: Service) {
    const { node } = service
    registerRaftMetrics(node, this.registry)
    node.on('electionStarted', ({ preVote }) => (this.#elections += preVote ? 0 : 1))
    node.on('messageSent', ({ message: { to } }) => (this.#sent[to] = (this.#sent[to] ?? 0) + 1))
    node.on(
      'messageReceived',
      ({ message: { from } }) => (this.#received[from] = (this.#received[from] ?? 0) + 1),
    )

    const gauge = (name: string, help: string, read: () => number | Promise<number>): Gauge =>
      new Gauge({
        ...this.#config(name, help),
        async collect() {
          this.set(await read())
        },
      })
    gauge('uptime_seconds', 'Process uptime', () => process.uptime())
    gauge('memory_bytes', 'Resident set size', () => process.memoryUsage.rss())
    gauge('keys', 'Number of keys', async () => (await storeSize(service)).keys)
    gauge('store_bytes', 'Total size of keys and values', async () => (await storeSize(service)).bytes)
  }

  recordRequest(operation: string, status: number, durationMs: number): void {
    // A missing key or a failed precondition is a valid result, not a failure of the service.
    const outcome = status < 400 || status === 404 || status === 412 ? 'ok' : 'failed'
    this.#requests.inc({ operation, outcome })
    this.#duration.observe({ operation }, durationMs / 1000)
  }

  /** Returns the totals that the `watch` dashboard uses, summed over all operations. */
  async counters(): Promise<Counters> {
    const { values } = await this.#duration.get()
    const total = (series: typeof values): number => series.reduce((sum, { value }) => sum + value, 0)
    const countUpTo = (bound: number | '+Inf'): number =>
      total(values.filter(({ labels }) => labels['le'] === bound))
    return {
      elections: this.#elections,
      sent: this.#sent,
      received: this.#received,
      requests: countUpTo('+Inf'),
      latencySeconds: total(values.filter(({ metricName }) => metricName?.endsWith('_sum'))),
      latencyBuckets: latencyBounds.map(countUpTo),
    }
  }

  #config(name: string, help: string): { name: string; help: string; registers: Registry[] } {
    return { name: `quorate_kv_${name}`, help, registers: [this.registry] }
  }
}
