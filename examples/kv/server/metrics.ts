import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import type { TcpPeerStatus } from 'quorate/tcp'
import { type Counters, latencyBounds } from '../api.ts'
import type { Service } from './service.ts'

/** The Prometheus metrics of one node. */
export class Metrics {
  readonly registry = new Registry()
  readonly #elections = new Counter(this.#config('elections_total', 'Elections started by this node'))
  readonly #requests = new Counter({
    ...this.#config('requests_total', 'Key requests'),
    labelNames: ['operation', 'outcome'],
  })
  readonly #duration = new Histogram<string>({
    ...this.#config('request_duration_seconds', 'Latency of key requests'),
    labelNames: ['operation'],
    buckets: latencyBounds,
  })

  constructor({ node, store, transport }: Service) {
    node.on('electionStarted', ({ preVote }) => {
      if (!preVote) this.#elections.inc()
    })
    for (const [event, name, help] of [
      ['leaderElected', 'leader_changes_total', 'Leader changes seen'],
      ['snapshotTaken', 'snapshots_taken_total', 'Snapshots taken'],
      ['snapshotInstalled', 'snapshots_installed_total', 'Snapshots received from a leader'],
    ] as const) {
      const counter = new Counter(this.#config(name, help))
      node.on(event, () => counter.inc())
    }

    const gauge = (name: string, help: string, read: () => number): Gauge =>
      new Gauge({
        ...this.#config(name, help),
        collect() {
          this.set(read())
        },
      })
    gauge('uptime_seconds', 'Process uptime', () => process.uptime())
    gauge('memory_bytes', 'Resident set size', () => process.memoryUsage.rss())
    gauge('term', 'Current term', () => node.status().term)
    gauge('is_leader', '1 if this node is the leader', () => Number(node.leader === node.id))
    gauge('has_leader', '1 if a leader is known', () => Number(node.leader !== null))
    gauge('commit_index', 'Commit index', () => node.status().commit)
    gauge('applied_index', 'Applied index', () => node.status().applied)
    gauge('log_entries', 'Entries in the log', () => node.status().lastIndex - node.status().firstIndex + 1)
    gauge('voters', 'Number of voters', () => node.status().confState.voters.length)
    gauge('learners', 'Number of learners', () => node.status().confState.learners.length)
    gauge('keys', 'Number of keys', () => store.size)
    gauge('store_bytes', 'Total size of keys and values', () => store.bytes)

    const perPeer = (
      Metric: typeof Counter | typeof Gauge,
      name: string,
      help: string,
      read: (peer: TcpPeerStatus) => number,
    ): void => {
      const metric: Counter | Gauge = new Metric({
        ...this.#config(`peer_${name}`, help),
        labelNames: ['peer'],
        collect() {
          // The transport keeps the totals, so each scrape replaces the previous values.
          metric.reset()
          for (const peer of transport.status()) metric.inc({ peer: peer.id }, read(peer))
        },
      })
    }
    perPeer(Gauge, 'connected', '1 if the peer is connected', (peer) => Number(peer.isConnected))
    perPeer(Gauge, 'queue_bytes', 'Bytes queued for sending', (peer) => peer.queuedBytes)
    perPeer(Counter, 'messages_sent_total', 'Messages sent', (peer) => peer.sentMessages)
    perPeer(Counter, 'messages_received_total', 'Messages received', (peer) => peer.receivedMessages)
    perPeer(Counter, 'messages_dropped_total', 'Messages dropped', (peer) => peer.droppedMessages)
  }

  recordRequest(operation: string, status: number, durationMs: number): void {
    // A missing key or a failed precondition is a valid result, not a failure of the service.
    const outcome = status < 400 || status === 404 || status === 412 ? 'ok' : 'failed'
    this.#requests.inc({ operation, outcome })
    this.#duration.observe({ operation }, durationMs / 1000)
  }

  /** Returns the totals that the `watch` dashboard uses, summed over all operations. */
  async counters(): Promise<Counters> {
    const [elections, duration] = await Promise.all([this.#elections.get(), this.#duration.get()])
    const countUpTo = (bound: number | '+Inf'): number =>
      duration.values
        .filter(({ labels }) => labels['le'] === bound)
        .reduce((sum, { value }) => sum + value, 0)
    return {
      elections: elections.values[0]?.value ?? 0,
      requests: countUpTo('+Inf'),
      latencyBuckets: latencyBounds.map(countUpTo),
    }
  }

  #config(name: string, help: string): { name: string; help: string; registers: Registry[] } {
    return { name: `quorate_kv_${name}`, help, registers: [this.registry] }
  }
}
