/** Measures how the resources, creation time and restart time of a host depend on its number of groups. 1 KB is 1,000 bytes. */

import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../node/cluster.ts'
import type { Library } from '../node/libraries.ts'
import { withWorkspace } from '../node/workspace.ts'
import { atMost, type Row, type Target } from '../report.ts'
import { roundTo, sum } from '../statistics.ts'
import { parseHello, parseObject, type Worker } from '../worker.ts'
import { type IdleSchedule, usageColumns } from './idle.ts'
import { measureUsage, type Usage } from './usage.ts'

/** Resources are means per host, and times are those of the slowest host. */
export interface Size extends Usage {
  readonly groups: number
  readonly quiesced: number
  /** The V8 heap and external memory after a full garbage collection. `rssMegabytes` is measured before it. */
  readonly heapMegabytes: number
  readonly createMs: number
  /** After all hosts exit without stopping: the duration of `openHost`. */
  readonly openMs: number
  /** From the start of the new processes until all hosts are `ready`. */
  readonly readyMs: number
  /** The CPU time of a host until then. */
  readonly readyCpuMs: number
}

export interface ScaleResult {
  readonly part: 'scale'
  /** No groups, which is the baseline for the memory per group, and two larger sizes. */
  readonly sizes: readonly [Size, Size, Size]
}

const maxQuiescenceMs = 120_000
const maxKilobytesPerGroup = 30
/** The ratio up to which a quantity counts as constant. */
const maxGrowth = 1.1

export function measureSize(library: Library, { settleMs, windowMs }: IdleSchedule): Promise<Size> {
  return withWorkspace(async (start) => {
    const { cluster, restart } = await startCluster(start, library)
    const { nodes } = cluster
    const createMs = Math.max(...(await requestAll(nodes, 'startup', 'createMs')))
    const { commands, hash } = await cluster.waitForIdenticalStates('any commands', () => true)
    const deadline = performance.now() + maxQuiescenceMs
    while (
      performance.now() < deadline &&
      Math.min(...(await requestAll(nodes, 'quiesced', 'quiesced'))) < cluster.groups
    )
      await sleep(1000)
    await sleep(settleMs)
    const usage = await measureUsage(nodes, windowMs)
    const heapBytes = sum(await requestAll(nodes, 'heap', 'heapBytes')) / nodes.length
    const quiesced = Math.min(...(await requestAll(nodes, 'quiesced', 'quiesced')))

    await Promise.all(nodes.map((node) => node.close()))
    const restartedAt = performance.now()
    await Promise.all(nodes.map((_, index) => restart(index).receive(parseHello)))
    const readyCpuMs = sum(await requestAll(nodes, 'ready', 'cpuMs')) / nodes.length
    const readyMs = performance.now() - restartedAt
    await cluster.waitForIdenticalStates(
      `the ${commands} commands from before the restart`,
      (status) => status.commands === commands && status.hash === hash,
    )
    return {
      groups: cluster.groups,
      ...usage,
      quiesced,
      heapMegabytes: roundTo(heapBytes / 1e6, 2),
      createMs: Math.round(createMs),
      openMs: Math.round(Math.max(...(await requestAll(nodes, 'startup', 'openMs')))),
      readyMs: Math.round(readyMs),
      readyCpuMs: Math.round(readyCpuMs),
    }
  })
}

function requestAll(nodes: readonly Worker[], request: string, name: string): Promise<number[]> {
  return Promise.all(nodes.map((node) => node.request(request, (line) => Number(parseObject(line)[name]))))
}

function kilobytesPerGroup(size: Size, empty: Size, key: 'heapMegabytes' | 'rssMegabytes'): number {
  return roundTo(((size[key] - empty[key]) * 1000) / size.groups, 1)
}

export function scaleRows({ sizes }: ScaleResult): Row[] {
  const [empty] = sizes
  return sizes.flatMap((size): Row[] => [
    {
      'idle groups': size.groups,
      quiesced: size.quiesced,
      ...usageColumns(size),
      'heap MB': size.heapMegabytes,
      'heap KB/group': size === empty ? '' : kilobytesPerGroup(size, empty, 'heapMegabytes'),
      'RSS KB/group': size === empty ? '' : kilobytesPerGroup(size, empty, 'rssMegabytes'),
    },
    {
      groups: size.groups,
      'create ms': size.createMs,
      'restart: openHost ms': size.openMs,
      'restart: ready ms': size.readyMs,
      'restart: CPU ms': size.readyCpuMs,
    },
  ])
}

export function scaleTargets({ sizes: [empty, small, large] }: ScaleResult): Target[] {
  const perGroup = (name: string, key: 'heapMegabytes' | 'rssMegabytes'): Target =>
    atMost(
      `${large.groups} idle groups: ${name} KB per group`,
      kilobytesPerGroup(large, empty, key),
      maxKilobytesPerGroup,
    )
  const growth = (name: string, key: keyof Size, max: number): Target =>
    atMost(`${large.groups} vs. ${small.groups} groups: ${name}`, roundTo(large[key] / small[key], 2), max)
  const linear = large.groups / small.groups
  return [
    perGroup('heap', 'heapMegabytes'),
    perGroup('RSS', 'rssMegabytes'),
    growth('descriptors', 'descriptors', maxGrowth),
    growth('idle traffic', 'writtenBytesPerSecond', maxGrowth),
    growth('restart until openHost resolves', 'openMs', linear),
    growth('restart until all hosts are ready', 'readyMs', linear),
  ]
}
