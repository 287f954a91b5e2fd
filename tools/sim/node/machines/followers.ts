/**
 * Follows a map on every member and client, and checks that all have the same contents at the same position.
 */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import type { Machine } from '../../../../src/machines/api/definition.ts'
import type { MapClient } from '../../../../src/machines/built-in/map/client.ts'
import { keysWithoutTtl } from './registrations.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

/**
 * The value of each key, or `null` for a missing key. A read hides a key whose timer is overdue, before the
 * event of its expiry. A key that may have a time to live is therefore omitted while it has been missing
 * since the read.
 */
type Contents = Map<string, number | null>

const contentsByCluster = new WeakMap<object, Map<string, Contents>>()

export async function followMap(
  { machines, signal, sleep, random }: SimulatedMember<{ values: Machine<MapClient<number>> }>,
  process: MemberProcess,
): Promise<void> {
  // The previous release may lack the map.
  if (!('values' in machines)) return
  while (!signal.aborted) {
    try {
      const changed = new Set<string>()
      for await (const item of machines.values.follow({ signal, failIfStale: true })) {
        const { entries, change, position } = item
        if (change === null) changed.clear()
        else changed.add(change.key)

        const keys = [...entries.keys(), ...changed, ...keysWithoutTtl]
        checkContents(new Map(keys.map((key) => [key, entries.get(key) ?? null])), position, process)
        if (random.between(0, 4) === 0) await sleep(random.between(0, 800))
      }
    } catch (error) {
      if (!isTemporary(error)) throw error
    }
    await sleep(500)
  }
}

function checkContents(contents: Contents, position: string, { world, cluster }: MemberProcess): void {
  const byPosition = contentsByCluster.get(cluster()) ?? new Map<string, Contents>()
  const known = byPosition.get(position) ?? new Map<string, number | null>()
  contentsByCluster.set(cluster(), byPosition.set(position, known))
  for (const [key, value] of contents) {
    if (known.has(key) && known.get(key) !== value)
      world.violated(
        'GapFreeWatch',
        `follow() yielded ${known.get(key)} and ${value} for ${key} at ${position}`,
      )
    known.set(key, value)
  }
}
