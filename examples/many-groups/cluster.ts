import type { NodeId } from 'quorate-raft'
import type { Replica } from './replica.ts'
import { Server } from './server.ts'

const ids: readonly NodeId[] = [1, 2, 3]

/** Three servers, with a network and a clock in memory. */
export class Cluster {
  readonly servers: readonly Server[]
  /** The servers that neither tick nor receive. */
  readonly paused = new Set<NodeId>()
  readonly sent = { batches: 0, messages: 0 }

  constructor(groupCount: number) {
    this.servers = ids.map((id) => new Server(id, ids, groupCount))
  }

  get running(): Server[] {
    return this.servers.filter(({ id }) => !this.paused.has(id))
  }

  /** Returns the replicas that are leaders, of the given servers. */
  leaders(servers: readonly Server[] = this.running): Replica[] {
    return servers.flatMap(({ replicas }) => replicas.filter(({ raw }) => raw.status().role === 'leader'))
  }

  /** In a real service, a timer calls `tick` on each server, and each batch is one write to a socket. */
  run(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const sender of this.running) {
        for (const [to, batch] of sender.tick()) {
          const receiver = this.running.find(({ id }) => id === to)
          receiver?.receive(batch)
          sender.reportSent(batch, receiver === undefined ? 'failure' : 'finish')
          this.sent.batches++
          this.sent.messages += batch.length
        }
      }
    }
  }
}
