/** Waits for a cluster to be well. */

import { setTimeout } from 'node:timers/promises'
import { NodeClient } from '../client/client.ts'
import type { NodeStatus } from '../server/status.ts'
import type { LocalNodes } from './local-nodes.ts'

/** No node may be late by more entries than this. */
const closeEnough = 2000

const patienceMs = 60_000

/** Waits until nodes that were just started are a cluster. Throws why they are not. */
export async function started(nodes: LocalNodes, stop: AbortSignal): Promise<void> {
  if ((await settled(nodes, stop)) === null) throw whyNot(nodes, stop, 'The nodes do not come together')
}

/** Waits until one that was just started answers. Throws why it does not. */
export async function answers(nodes: LocalNodes, id: number, stop: AbortSignal): Promise<void> {
  if ((await poll(nodes, stop, () => statusOf(nodes, id))) === null)
    throw whyNot(nodes, stop, `Node ${id} does not answer`)
}

/**
 * Waits until every node is there, has the same leader, and is not far behind.
 * @returns who leads; null if it was stopped, a node has ended, or a minute is over
 */
export function settled(nodes: LocalNodes, stop: AbortSignal): Promise<number | null> {
  return poll(nodes, stop, async () => {
    const all = await Promise.all(nodes.ids.map((id) => statusOf(nodes, id)))
    const leader = all[0]?.leader ?? null
    const last = Math.max(...all.map((one) => one?.commit ?? Infinity))
    return all.every((one) => one?.leader === leader && last - one.applied < closeEnough) ? leader : null
  })
}

async function poll<T>(
  nodes: LocalNodes,
  stop: AbortSignal,
  look: () => Promise<T | null>,
): Promise<T | null> {
  const end = performance.now() + patienceMs
  while (performance.now() < end && !stop.aborted && nodes.surprises.length === 0) {
    const found = await look()
    if (found !== null) return found
    await setTimeout(100)
  }
  return null
}

/** Why it cannot go on: a node has ended, it was stopped, or else this. */
export function whyNot(nodes: LocalNodes, stop: AbortSignal, otherwise: string): Error {
  return new Error(nodes.surprises[0] ?? (stop.aborted ? 'Stopped' : otherwise))
}

/** What a node says of itself; `null` if it does not answer. */
export async function statusOf(nodes: LocalNodes, id: number): Promise<NodeStatus | null> {
  const client = new NodeClient(nodes.address(id))
  try {
    const { body } = await client.ask({ method: 'GET', path: '/status' }, 2000)
    const status = JSON.parse(body.toString()) as NodeStatus
    // Another cluster may have these ports, and must not get the load.
    return status.pid === (nodes.process(id)?.pid ?? null) ? status : null
  } catch {
    return null
  } finally {
    client.close()
  }
}
