import { type NodeId, type PeerMessage, seededRandom } from 'quorate-raft'
import { Replica } from './replica.ts'

/**
 * The messages of all groups from one server to another. A `RawNode` does not know its group, so the batch
 * names it.
 */
export type Batch = { readonly group: number; readonly message: PeerMessage }[]

/** Runs one replica of each group. All of them have the id of the server as their node id. */
export class Server {
  readonly id: NodeId
  /** The replicas by group. */
  readonly replicas: readonly Replica[]

  constructor(id: NodeId, voters: readonly NodeId[], groupCount: number) {
    this.id = id
    // By default, nodes with the same id draw the same election timeouts, so one server would lead every
    // group.
    const random = seededRandom(id)
    this.replicas = Array.from({ length: groupCount }, () => new Replica(id, voters, random))
  }

  receive(batch: Batch): void {
    for (const { group, message } of batch) this.replicas[group]?.raw.step(message)
  }

  /**
   * Ticks every group, and returns one batch for each peer. All writes precede the batches, so they could
   * share an fsync.
   */
  tick(): Map<NodeId, Batch> {
    const batches = new Map<NodeId, Batch>()
    for (const [group, replica] of this.replicas.entries()) {
      replica.raw.tick()
      for (const message of replica.process()) {
        const batch = batches.get(message.to) ?? []
        batch.push({ group, message })
        batches.set(message.to, batch)
      }
    }
    return batches
  }

  /** A leader sends nothing more to a follower until it knows the outcome of a snapshot. */
  reportSent(batch: Batch, outcome: 'finish' | 'failure'): void {
    for (const { group, message } of batch)
      if (message.type === 'MsgSnap') this.replicas[group]?.raw.reportSnapshot(message.to, outcome)
  }
}
