import type { Attributes, BatchObservableCallback, Meter, Observable } from '@opentelemetry/api'
import type { Metrics } from 'quorate-raft/cluster'

type Observe = (instrument: Observable, value: number, attributes?: Attributes) => void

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
  const gauges = new Map<Observable, string>()
  const gauge = (name: string, unit: string, description: string): Observable => {
    const instrument = meter.createObservableGauge(`quorate.${name}`, { unit, description })
    gauges.set(instrument, name)
    return instrument
  }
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

  function report(observe: Observe): void {
    const metrics = node.metrics()
    for (const [name, instrument] of Object.entries(scalars))
      observe(instrument, Number(metrics[name as keyof typeof scalars]))
    for (const { name, lagEntries, isActive } of metrics.followers) {
      observe(lag, lagEntries, { follower: name })
      observe(active, Number(isActive), { follower: name })
    }
    for (const machine of metrics.machines) {
      observe(size, machine.dataBytes, { machine: machine.name })
      observe(problem, Number(machine.problem !== null), { machine: machine.name })
    }
    for (const job of metrics.jobs) {
      const attributes = { machine: job.machine, name: job.name }
      observe(completed, job.completed, attributes)
      observe(failed, job.failed, attributes)
      observe(failing, Number(job.problem !== null), attributes)
    }
    for (const { name, count, time, duration } of latencies) {
      const latency = metrics[name]
      observe(count, latency.count)
      observe(time, latency.sumMs / 1000)
      observe(duration, latency.p50Ms / 1000, { quantile: 0.5 })
      observe(duration, latency.p99Ms / 1000, { quantile: 0.99 })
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
  return observeSeries(meter, instruments, gauges, report)
}

/**
 * Calls `report` at each collection, until the returned function is called.
 *
 * With cumulative temporality, the SDK repeats the last value of a series that is no longer observed, and has
 * no way to delete a series. A gauge's series that `report` stops observing therefore gets the last value -1.
 * The value must be finite: JSON has no NaN or Infinity, so a Collector would refuse the whole export.
 */
function observeSeries(
  meter: Meter,
  instruments: Observable[],
  gauges: ReadonlyMap<Observable, string>,
  report: (observe: Observe) => void,
): () => void {
  let previous = new Map<string, [Observable, Attributes]>()
  let isStopped = false

  const callback: BatchObservableCallback = (result) => {
    const current: typeof previous = new Map()
    const observe: Observe = (instrument, value, attributes = {}) => {
      // The quota of a node without one is infinite.
      if (!Number.isFinite(value)) return
      result.observe(instrument, value, attributes)
      const name = gauges.get(instrument)
      if (name !== undefined) current.set(JSON.stringify([name, attributes]), [instrument, attributes])
    }
    // The SDK is iterating over its callbacks, so remove this one afterwards.
    if (isStopped) queueMicrotask(() => meter.removeBatchObservableCallback(callback, instruments))
    else report(observe)

    for (const [key, [gauge, attributes]] of previous)
      if (!current.has(key)) result.observe(gauge, -1, attributes)
    previous = current
  }

  meter.addBatchObservableCallback(callback, instruments)
  return () => void (isStopped = true)
}
