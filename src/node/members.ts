/** The members of the group as changes of the log make them, and where they can be reached. */

import { isMember, memberIds } from '../core/conf-state.ts'
import { ConfChangeError, describeCause } from '../core/errors.ts'
import type { RawNode } from '../core/raw-node.ts'
import type { PeerMessage } from '../core/messages.ts'
import type { ConfChangeEntry, ConfState, NodeId } from '../core/types.ts'
import type { Transport } from '../transport/transport.ts'
import type { Outcome } from './applier.ts'
import type { Announcer } from './events.ts'
import { addressesIn } from './membership.ts'
import type { LogRecord } from './options.ts'
import type { Participants } from './roll-call.ts'
import type { Addresses, LastChange } from './snapshots.ts'

/** What they need of their node. */
export interface MembersOwner {
  readonly options: { readonly id: NodeId; readonly transport: Transport }
  readonly raw: RawNode
  readonly addresses: Addresses
  readonly lastChange: LastChange
  readonly participants: Participants
  readonly announcer: Announcer
  log(level: LogRecord['level'], message: string, error?: unknown): void
}

export class Members {
  readonly #node: MembersOwner
  /** Who belonged to the group when the transport was told last. */
  #told: readonly NodeId[] = []
  /** Since its beginning: the others of a group that has shrunk to one are no strangers. */
  #isAlone = true

  constructor(node: MembersOwner) {
    this.#node = node
  }

  /** A group of one has nobody to hear from: who speaks to it leads another group, into which its log does not fit. */
  isStranger({ from: peer, type }: PeerMessage): boolean {
    if (!this.#isAlone || !/^Msg(App|Heartbeat|Snap)$/.test(type)) return false
    this.#node.log(
      'error',
      `node ${peer} is the leader of a different cluster; to join it, start with an empty storage`,
    )
    return true
  }

  /** Makes a committed change, if it is possible. */
  apply(entry: ConfChangeEntry): Outcome<never> {
    const { raw, addresses, lastChange, participants, announcer } = this.#node
    try {
      const before = raw.status().confState
      const confState = raw.applyConfChange(entry)
      if (entry.change !== null) {
        lastChange.index = entry.index
        for (const [id, address] of addressesIn(entry.change.context)) addresses.set(id, address)
      }
      for (const id of addresses.keys()) if (!isMember(confState, id)) addresses.delete(id)
      // Who comes back begins anew.
      for (const id of participants)
        if (!isMember(before, id) && isMember(confState, id)) participants.delete(id)
      this.tellAddresses()
      announcer.note('membershipChanged', { confState, index: entry.index })
      return { type: 'membership', confState }
    } catch (error) {
      if (!(error instanceof ConfChangeError)) throw error
      raw.skipConfChange(entry)
      return { type: 'impossible', why: error.message }
    }
  }

  /** Tells the transport where everybody is, and who has left. */
  tellAddresses(confState: ConfState = this.#node.raw.status().confState): void {
    const { options, addresses } = this.#node
    const members = memberIds(confState)
    for (const id of this.#told) if (!members.includes(id)) options.transport.releasePeer?.(id)
    this.#told = members
    this.#isAlone &&= members.join() === String(options.id)
    for (const [id, address] of addresses) {
      if (id === options.id) continue
      try {
        options.transport.setPeer?.(id, address)
      } catch (error) {
        // It is in everybody's log: whoever proposed it has to propose another one, and meanwhile nobody stops for it.
        this.#node.log(
          'warn',
          `node ${id} has an invalid address "${address}": ${describeCause(error)}`,
          error,
        )
      }
    }
  }
}
