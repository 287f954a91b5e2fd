import { Counter, Gauge, register, type Registry, Summary } from 'prom-client'
import type { FollowerMetrics, JobMetrics, Latency, MachineMetrics, Metrics } from 'quorate-raft/cluster'

/**
 * Adds the metrics of a node to a prom-client registry. Each scrape reads the current values.
 *
 * @example
 * ```ts
 * registerRaftMetrics(node)
 * app.get('/metrics', async (_, reply) => reply.type(register.contentType).send(await register.metrics()))
 * ```
 */
export function registerRaftMetrics(node: { metrics(): Metrics }, registry: Registry = register): void {
  // A scrape collects all metrics synchronously, so they can share one sample.
  let sample: Metrics | undefined
  const read = (): Metrics => {
    if (sample === undefined) queueMicrotask(() => (sample = undefined))
    return (sample ??= node.metrics())
  }
  const config = (name: string, help: string) => ({ name: `quorate_${name}`, help, registers: [registry] })

  const gauge = (name: string, help: string, value: (metrics: Metrics) => number | boolean): Gauge =>
    new Gauge({
      ...config(name, help),
      collect() {
        this.set(Number(value(read())))
      },
    })
  gauge('is_ready', '1 if this node can serve requests', (m) => m.isReady)
  gauge('is_leader', '1 if this node is the leader', (m) => m.isLeader)
  gauge('has_leader', '1 if this node is in contact with a leader', (m) => m.hasLeader)
  gauge('term', 'Current term', (m) => m.term)
  gauge('commit_index', 'Index of the last committed entry', (m) => m.commitIndex)
  gauge('applied_index', 'Index of the last applied entry', (m) => m.appliedIndex)
  gauge('pending_proposals', 'Proposals of this node that are not applied yet', (m) => m.pendingProposals)
  gauge('clients', 'Clients that this node serves', (m) => m.clients)
  gauge('pending_reads', 'Reads that wait for the leader or the state machine', (m) => m.pendingReads)
  gauge('pending_writes', 'Log writes in flight', (m) => m.pendingWrites)
  gauge('apply_backlog_entries', 'Entries that are committed but not applied', (m) => m.applyBacklog)
  gauge('snapshot_failures', 'Failed snapshots since the last success', (m) => m.snapshotFailures)
  gauge('max_data_bytes', 'Quota for the data of all machines', (m) => m.maxDataBytes)

  const counter = (name: string, help: string, value: (metrics: Metrics) => number): Counter =>
    new Counter({
      ...config(name, help),
      collect() {
        this.reset()
        this.inc(value(read()))
      },
    })
  counter('leader_changes_total', 'Leaders that this node has learned of', (m) => m.leaderChanges)
  counter('snapshots_installed_total', 'Snapshots received from a leader', (m) => m.snapshotsInstalled)
  counter('overloaded_proposals_total', 'Proposals refused for overload', (m) => m.overloadedProposals)
  counter('state_mismatches_total', 'Checksums of other replicas that differed', (m) => m.stateMismatches)

  const perFollower = (name: string, help: string, value: (f: FollowerMetrics) => number | boolean): Gauge =>
    new Gauge<string>({
      ...config(name, help),
      labelNames: ['follower'],
      collect() {
        this.reset() // Drops removed members, and all members after a loss of leadership.
        for (const follower of read().followers)
          this.set({ follower: follower.name }, Number(value(follower)))
      },
    })
  perFollower('follower_lag_entries', 'Entries that the follower has not acknowledged', (f) => f.lagEntries)
  perFollower('follower_active', '1 if the leader is in contact with the follower', (f) => f.isActive)

  const perMachine = (name: string, help: string, value: (machine: MachineMetrics) => number): Gauge =>
    new Gauge<string>({
      ...config(name, help),
      labelNames: ['machine'],
      collect() {
        for (const machine of read().machines) this.set({ machine: machine.name }, value(machine))
      },
    })
  perMachine('data_bytes', 'Estimated memory of the rows and timers', (machine) => machine.dataBytes)
  perMachine(
    'machine_problem',
    '1 if the machine is paused or migrating, or a migration or timer has failed',
    (machine) => Number(machine.problem !== null),
  )

  // Prometheus reserves the label `job` for the scraped service.
  const perJob = (name: string, help: string, value: (job: JobMetrics) => number | boolean): Gauge =>
    new Gauge<string>({
      ...config(name, help),
      labelNames: ['machine', 'name'],
      collect() {
        this.reset()
        for (const job of read().jobs) this.set({ machine: job.machine, name: job.name }, Number(value(job)))
      },
    })
  perJob('job_completed_slots', 'Slots that have completed', (job) => job.completed)
  perJob('job_failed_slots', 'Slots that have failed after their last attempt', (job) => job.failed)
  perJob('job_failing', '1 if the last slot has failed or the job is overdue', (job) => job.problem !== null)

  // The node has already aggregated the durations, so `get` is replaced and `observe` is never called.
  const summary = (name: string, help: string, latency: (metrics: Metrics) => Latency): void => {
    const metric = new Summary(config(name, help))
    const describe = metric.get.bind(metric)
    metric.get = async () => {
      const { count, sumMs, p50Ms, p99Ms } = latency(read())
      const values = [
        { labels: { quantile: 0.5 }, value: p50Ms / 1000 },
        { labels: { quantile: 0.99 }, value: p99Ms / 1000 },
        { metricName: `quorate_${name}_sum`, labels: {}, value: sumMs / 1000 },
        { metricName: `quorate_${name}_count`, labels: {}, value: count },
      ]
      return { ...(await describe()), values }
    }
  }
  summary('fsync_duration_seconds', 'Time until a log write is durable', (m) => m.fsync)
  summary('commit_duration_seconds', 'Time until the leader has committed a batch', (m) => m.commit)
  summary('apply_duration_seconds', 'Time to apply a batch', (m) => m.apply)
}
