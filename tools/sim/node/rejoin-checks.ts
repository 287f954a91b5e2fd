/**
 * Checks that no version is activated between the removal of a member's old id and the addition of its new
 * one. It follows the entries instead of `Membership.rejoining`, which is under test.
 */

import type { StateObserver } from '../../../src/cluster/api/internals.ts'
import { decodeEnvelopes } from '../../../src/cluster/state/envelope.ts'
import type { SystemState } from '../../../src/cluster/state/system-state.ts'
import { decodeText } from '../../../src/codec/bytes.ts'
import { changesOf } from '../../../src/core/confchange/changer.ts'
import type { Entry, NodeId } from '../../../src/core/types.ts'
import type { World } from './world.ts'

/** A node waits for 60 election timeouts, but its clock may be fast. */
const minWaitTimeouts = 30

interface Rejoin {
  readonly name: string
  readonly since: number
}

export class RejoinChecks {
  readonly #world: World
  /** The time at which any node first applied each removal, by position. */
  readonly #removedAt = new Map<string, number>()

  constructor(world: World) {
    this.#world = world
  }

  /** Returns the observer of a node that is starting. */
  observe(): Omit<StateObserver<SystemState>, 'executed'> {
    const rejoins = new Map<NodeId, Rejoin>()
    let version = 1
    let names: ReadonlyMap<NodeId, string> = new Map()
    return {
      loaded(state) {
        rejoins.clear()
        version = state.version
        names = state.membership.names
      },
      applied: (entry, state) => {
        if (state.version > version) this.#checkActivation(entry, rejoins)
        if (state.membership.confIndex === entry.index) this.#track(entry, names, rejoins)
        version = state.version
        names = state.membership.names
      },
    }
  }

  #track(entry: Entry, namesBefore: ReadonlyMap<NodeId, string>, rejoins: Map<NodeId, Rejoin>): void {
    if (entry.type === 'EntryNormal') return
    const context = entry.change?.context ?? null
    const {
      replaced = 0,
      names = {},
      revoked = [],
    } = JSON.parse(context === null ? '{}' : decodeText(context)) as {
      replaced?: NodeId
      names?: Record<NodeId, string>
      revoked?: string[]
    }

    const ended = new Set([...Object.values(names), ...revoked])
    for (const [id, { name }] of rejoins) if (ended.has(name)) rejoins.delete(id)
    for (const { nodeId } of changesOf(entry.change)) if (nodeId !== replaced) rejoins.delete(nodeId)

    const name = namesBefore.get(replaced)
    if (name === undefined) return
    const position = `${entry.index}/${entry.term}`
    const since = this.#removedAt.get(position) ?? this.#world.time.now
    this.#removedAt.set(position, since)
    rejoins.set(replaced, { name, since })
  }

  #checkActivation(entry: Entry, rejoins: ReadonlyMap<NodeId, Rejoin>): void {
    const world = this.#world
    if (entry.type !== 'EntryNormal') return
    // The first version of a cluster is agreed among its initial members.
    const isUpgrade = decodeEnvelopes(entry.data as Uint8Array).some(
      ({ operation }) => operation.type === 'activateVersion' && operation.confIndex !== null,
    )
    for (const { name, since } of rejoins.values())
      if (isUpgrade && world.time.now < since + minWaitTimeouts * world.config.node.electionTimeoutMs)
        world.violated(
          'Versions',
          `a version was activated at index ${entry.index} while ${name} was rejoining`,
        )
  }
}
