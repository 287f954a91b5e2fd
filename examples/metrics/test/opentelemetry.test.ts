import { DataPointType, MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import type { Metrics } from 'quorate-raft/cluster'
import { map } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { observeRaftMetrics } from '../opentelemetry.ts'
import { startCluster } from './cluster.ts'

class Reader extends MetricReader {
  protected onForceFlush = () => Promise.resolve()
  protected onShutdown = () => Promise.resolve()
}

function observe(node: { metrics(): Metrics }) {
  const reader = new Reader()
  const provider = new MeterProvider({ readers: [reader] })
  onTestFinished(() => provider.shutdown())
  const stop = observeRaftMetrics(node, provider.getMeter('quorate'))
  const collect = async () => {
    const { resourceMetrics, errors } = await reader.collect()
    expect(errors).toEqual([])
    const all = resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics)
    // An exporter would send any other number as `null`.
    for (const { dataPoints } of all)
      for (const { value } of dataPoints) expect(value).toSatisfy(Number.isFinite)
    return Object.fromEntries(all.map((metric) => [metric.descriptor.name, metric]))
  }
  return { stop, collect }
}

test('reports the current metrics of a node at each collection', async () => {
  const node = await startCluster()
  const { stop, collect } = observe(node)

  await collect()
  await node.propose(null)
  const sampled = vi.spyOn(node, 'metrics')
  const collected = await collect()
  const { appliedIndex, commit, followers } = sampled.mock.results[0]!.value as ReturnType<
    typeof node.metrics
  >
  expect(commit.count).toBeGreaterThan(1)
  expect(collected).toMatchObject({
    'quorate.is_leader': { dataPointType: DataPointType.GAUGE, dataPoints: [{ value: 1 }] },
    'quorate.applied.index': { dataPoints: [{ value: appliedIndex }] },
    'quorate.commit.count': { isMonotonic: true, dataPoints: [{ value: commit.count }] },
    'quorate.commit.time': {
      descriptor: { unit: 's' },
      dataPoints: [{ value: expect.closeTo(commit.sumMs / 1000, 9) as number }],
    },
    'quorate.commit.duration': {
      dataPoints: [
        { attributes: { quantile: 0.5 }, value: commit.p50Ms / 1000 },
        { attributes: { quantile: 0.99 }, value: commit.p99Ms / 1000 },
      ],
    },
    'quorate.follower.lag': {
      dataPoints: followers.map(({ name, lagEntries }) => ({
        attributes: { follower: name },
        value: lagEntries,
      })),
    },
  })

  stop()
  sampled.mockClear()
  expect(await collect()).toMatchObject({
    'quorate.is_leader': { dataPoints: [{ value: -1 }] },
    'quorate.commit.count': { dataPoints: [{ value: commit.count }] },
  })
  expect(sampled).not.toHaveBeenCalled()
})

test('exports -1 for the followers of a former leader, until it leads again', async () => {
  const cluster = await startTestCluster({ seed: 1, machines: { data: map() } })
  onTestFinished(() => cluster.stop())
  const leader = await cluster.leader()
  const { collect } = observe(leader)
  const active = async () =>
    (await collect())['quorate.follower.active']!.dataPoints.map(({ value }) => value)

  cluster.network.isolate(cluster.nodes.find((node) => node !== leader)!.name)
  await cluster.advance(5000)
  expect(new Set(await active())).toEqual(new Set([0, 1]))

  await leader.transferLeadership()
  cluster.network.heal()
  await cluster.advance(5000)
  expect([await active(), await active()].flat()).toEqual(Array(4).fill(-1))

  await (await cluster.leader()).transferLeadership(leader.name)
  await cluster.advance(5000)
  expect(await active()).toEqual([1, 1])
})
