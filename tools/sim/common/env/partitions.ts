import type { NodeId } from '../../../../src/core/types.ts'
import type { Rng } from './rng.ts'

/** A one-way link between two nodes. */
export type Direction = readonly [from: NodeId, to: NodeId]

/** Returns all one-way links between the given nodes. */
export function directionsBetween(ids: readonly NodeId[]): readonly Direction[] {
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to): Direction => [from, to]))
}

export const partitionStyles = [
  'halves',
  'single-node',
  'leader',
  'leader-inbound',
  'leader-outbound',
  'bridge',
  'ring',
] as const

export type PartitionStyle = (typeof partitionStyles)[number]

/** Returns the links to cut for a partition of the given style. */
export function partition(
  style: PartitionStyle,
  ids: readonly NodeId[],
  leader: NodeId,
  rng: Rng,
): readonly Direction[] {
  const all = directionsBetween(ids)
  switch (style) {
    case 'halves': {
      const half = new Set(rng.subset(ids))
      return all.filter(([from, to]) => half.has(from) !== half.has(to))
    }
    case 'single-node':
      return linksOf(all, rng.pick(ids))
    case 'leader':
      return linksOf(all, leader)
    case 'leader-inbound':
      return all.filter(([, to]) => to === leader)
    case 'leader-outbound':
      return all.filter(([from]) => from === leader)
    case 'bridge': {
      const bridge = rng.pick(ids)
      const half = new Set(rng.subset(ids))
      return all.filter(([from, to]) => from !== bridge && to !== bridge && half.has(from) !== half.has(to))
    }
    case 'ring': {
      // Every node receives from a majority, but each from a different one.
      const range = ids.length >> 1
      const position = (id: NodeId): number => ids.indexOf(id)
      return all.filter(([from, to]) => (position(to) - position(from) + ids.length) % ids.length > range)
    }
  }
}

function linksOf(directions: readonly Direction[], id: NodeId): readonly Direction[] {
  return directions.filter(([from, to]) => from === id || to === id)
}
