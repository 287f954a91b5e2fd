/** Measures how the resources, creation time and restart time of a host depend on its number of groups. 1 KB is 1,000 bytes. */

import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../node/cluster.ts'
import type { Library } from '../node/libraries.ts'
import { withWorkspace } from '../node/workspace.ts'
import type { Row } from '../report.ts'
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
  /** After all hosts exit without stopping: from the start of the new processes until all are `ready`. */
  readonly readyMs: number
}

export interface ScaleResult {
  readonly part: 'scale'
  /** No groups, which is the baseline for the memory per group, and two larger sizes. */
  readonly sizes: readonly [Size, Size, Size]
}

const maxQuiescenceMs = 120_000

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
    await Promise.all(nodes.map((node) => node.request('ready', parseObject)))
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
      readyMs: Math.round(readyMs),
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
  return sizes.map((size) => ({
    'idle groups': size.groups,
    quiesced: size.quiesced,
    ...usageColumns(size),
    'heap KB/group': size === empty ? '' : kilobytesPerGroup(size, empty, 'heapMegabytes'),
    'RSS KB/group': size === empty ? '' : kilobytesPerGroup(size, empty, 'rssMegabytes'),
    'create ms': size.createMs,
    'restart ms': size.readyMs,
  }))
}
