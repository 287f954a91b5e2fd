/**
 * Wraps a state machine, so that its snapshots include the addresses of the nodes. The `context` of every
 * change must then be absent, or map IDs to validated addresses, as in `addLearner`.
 *
 * In raw-server.ts, replace `new Counter()` with `withAddresses(new Counter(), raw, transport)`, and
 * `machine.total` with `machine.inner.total`. Stop all nodes for this change, because a node without the
 * wrapper would misread the new snapshots. Let an added node start without a snapshot.
 */

import type { ConfState, Entry, RawNode, Snapshot } from 'quorate-raft'
import type { TcpTransport } from 'quorate-raft/tcp'

interface Machine {
  apply(entry: Entry): void
  snapshot(): Uint8Array
  restore(snapshot: Snapshot): void
}

/** An ID has `null` if no change has carried its address, as for an initial voter. */
type Addresses = Record<number, string | null>

const prefix = 'addresses:'
const decode = (data: Uint8Array) => new TextDecoder().decode(data)

export function withAddresses<M extends Machine>(
  inner: M,
  raw: RawNode,
  transport: TcpTransport,
): Machine & { inner: M } {
  // Removed nodes stay listed, so that they are also released after a restore.
  let addresses: Addresses = {}

  function updatePeers({ voters, votersOutgoing, learners }: ConfState): void {
    // A removed voter is needed until the cluster has left the joint configuration.
    const members = new Set([...voters, ...votersOutgoing, ...learners])
    for (const [key, address] of Object.entries(addresses)) {
      const id = Number(key)
      if (!members.has(id)) transport.releasePeer(id)
      else if (address !== null) transport.setPeer(id, address)
    }
  }

  return {
    inner,

    /** Call this after `applyConfChange`, as the Ready loop does. */
    apply(entry: Entry): void {
      inner.apply(entry)
      if (entry.type === 'EntryNormal') return

      // `change` is null in the entry with which the leader leaves a joint configuration.
      const { change } = entry
      if (change !== null) {
        for (const { nodeId } of change.version === 1 ? [change] : change.changes) addresses[nodeId] ??= null
        if (change.context?.length) Object.assign(addresses, JSON.parse(decode(change.context)))
      }
      updatePeers(raw.status().confState)
    },

    /** Returns a line with the addresses, followed by the inner snapshot. */
    snapshot(): Uint8Array {
      return Buffer.concat([Buffer.from(`${prefix}${JSON.stringify(addresses)}\n`), inner.snapshot()])
    },

    /** Call this at the start too, after `setPeer` for the initial voters. */
    restore(snapshot: Snapshot): void {
      // The snapshot of `bootstrapBatch` has no such line.
      const { data } = snapshot
      const hasLine = decode(data.subarray(0, prefix.length)) === prefix
      const end = hasLine ? data.indexOf(0x0a) + 1 : 0
      addresses = hasLine ? (JSON.parse(decode(data.subarray(prefix.length, end))) as Addresses) : {}
      inner.restore({ ...snapshot, data: data.subarray(end) })
      updatePeers(snapshot.confState)
    },
  }
}
