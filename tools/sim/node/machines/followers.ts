/**
 * Follows a map on every member and client, and checks that all have the same contents at the same position.
 */

import type { Machine } from '../../../../src/machines/api/definition.ts'
import type { MapClient } from '../../../../src/machines/built-in/map.ts'
import { isTemporary } from '../../../../src/machines/built-in/waiting.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

const contentsByCluster = new WeakMap<object, Map<string, string>>()

export async function followMap(
  { machines, signal, sleep, random }: SimulatedMember<{ values: Machine<MapClient<number>> }>,
  { world, cluster }: MemberProcess,
): Promise<void> {
  // The previous release may lack the map.
  if (!('values' in machines)) return
  while (!signal.aborted) {
    try {
      for await (const { entries, position } of machines.values.follow({ signal, failIfStale: true })) {
        const known = contentsByCluster.get(cluster()) ?? new Map<string, string>()
        const contents = JSON.stringify([...entries].sort(([a], [b]) => a.localeCompare(b)))
        if (contents !== (known.get(position) ?? contents))
          world.violated(
            'GapFreeWatch',
            `follow() yielded ${known.get(position)} and ${contents} at ${position}`,
          )
        contentsByCluster.set(cluster(), known.set(position, contents))
        if (random.between(0, 4) === 0) await sleep(random.between(0, 800))
      }
    } catch (error) {
      if (!isTemporary(error)) throw error
    }
    await sleep(500)
  }
}
