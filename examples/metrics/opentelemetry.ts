import type { BatchObservableCallback, Meter, Observable } from '@opentelemetry/api'
import type { Metrics } from 'quorate-raft/cluster'

/**
 * Reports the metrics of a node through an OpenTelemetry meter. Each collection reads the current values.
 *
 * @returns a function that stops the reports
 * @example
 * ```ts
 * observeRaftMetrics(node, metrics.getMeter('quorate'))
 * ```
 */
export function observeRaftMetrics(node: { metrics(): Metrics }, meter: Meter): () => void {
  const gauge = (name: string, unit: string, description: string): Observable =>
    meter.createObservableGauge(`quorate.${name}`, { unit, description })
  const counter = (name: string, unit: string, description: string): Observable =>
    meter.createObservableCounter(`quorate.${name}`, { unit, description })

  const scalars = {
    isReady: gauge('is_ready', '', '1 if this node can serve requests'),
    isLeader: gauge('is_leader', '', '1 if this node is the leader'),
    hasLeader: gauge('has_leader', '', '1 if this node is in contact with a leader'),
    term: gauge('term', '{term}', 'Current term'),
    commitIndex: gauge('commit.index', '{entry}', 'Index of the last committed entry'),
    appliedIndex: gauge('applied.index', '{entry}', 'Index of the last applied entry'),
    pendingProposals: gauge('pending.proposals', '{proposal}', 'Proposals that are not applied yet'),
    clients: gauge('clients', '{client}', 'Clients that this node serves'),
    pendingReads: gauge('pending.reads', '{read}', 'Reads that wait for the leader or the state machine'),
    pendingWrites: gauge('pending.writes', '{write}', 'Log writes in flight'),
    applyBacklog: gauge('apply.backlog', '{entry}', 'Entries that are committed but not applied'),
    snapshotFailures: gauge('snapshot.failures', '{snapshot}', 'Failed snapshots since the last success'),
    maxDataBytes: gauge('data.limit', 'By', 'Quota for the data of all machines'),
    leaderChanges: counter('leader.changes', '{change}', 'Leaders that this node has learned of'),
    snapshotsInstalled: counter('snapshots.installed', '{snapshot}', 'Snapshots received from a leader'),
    overloadedProposals: counter('overloaded.proposals', '{proposal}', 'Proposals refused for overload'),
    stateMismatches: counter('state.mismatches', '{mismatch}', 'Checksums of other replicas that differed'),
  }

  const lag = gauge('follower.lag', '{entry}', 'Entries that the follower has not acknowledged')
  const active = gauge('follower.active', '', '1 if the leader is in contact with the follower')
  const size = gauge('data.size', 'By', 'Estimated memory of the rows and timers')
  const problem = gauge(
    'machine.problem',
    '',
    '1 if the machine is paused or migrating, or a migration or timer has failed',
  )
  const completed = gauge('job.completed', '{slot}', 'Slots that have completed')
  const failed = gauge('job.failed', '{slot}', 'Slots that have failed after their last attempt')
  const failing = gauge('job.failing', '', '1 if the last slot has failed or the job is overdue')

  // OpenTelemetry has no asynchronous histogram, so each latency becomes three instruments.
  const latencies = (['fsync', 'commit', 'apply'] as const).map((name) => ({
    name,
    count: counter(`${name}.count`, '{operation}', `Number of ${name} operations`),
    time: counter(`${name}.time`, 's', `Total duration of ${name} operations`),
    duration: gauge(`${name}.duration`, 's', `Quantiles of the duration of recent ${name} operations`),
  }))

  const callback: BatchObservableCallback = (result) => {
    const metrics = node.metrics()
    for (const [name, instrument] of Object.entries(scalars))
      result.observe(instrument, Number(metrics[name as keyof typeof scalars]))
    for (const { name, lagEntries, isActive } of metrics.followers) {
      result.observe(lag, lagEntries, { follower: name })
      result.observe(active, Number(isActive), { follower: name })
    }
    for (const machine of metrics.machines) {
      result.observe(size, machine.dataBytes, { machine: machine.name })
      result.observe(problem, Number(machine.problem !== null), { machine: machine.name })
    }
    for (const job of metrics.jobs) {
      const attributes = { machine: job.machine, name: job.name }
      result.observe(completed, job.completed, attributes)
      result.observe(failed, job.failed, attributes)
      result.observe(failing, Number(job.problem !== null), attributes)
    }
    for (const { name, count, time, duration } of latencies) {
      const latency = metrics[name]
      result.observe(count, latency.count)
      result.observe(time, latency.sumMs / 1000)
      result.observe(duration, latency.p50Ms / 1000, { quantile: 0.5 })
      result.observe(duration, latency.p99Ms / 1000, { quantile: 0.99 })
    }
  }

  const instruments = [
    ...Object.values(scalars),
    lag,
    active,
    size,
    problem,
    completed,
    failed,
    failing,
    ...latencies.flatMap(({ count, time, duration }) => [count, time, duration]),
  ]
  meter.addBatchObservableCallback(callback, instruments)
  return () => meter.removeBatchObservableCallback(callback, instruments)
}
