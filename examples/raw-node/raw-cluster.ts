/** Three nodes in one process, whose network is an array. */

import { MemStorage, RawNode } from 'quorate-raft'
import type { PeerMessage, RaftOptions, Ready } from 'quorate-raft'

export const encode = (text: string): Uint8Array => new TextEncoder().encode(text)
export const decode = (data: Uint8Array): string => new TextDecoder().decode(data)

class Member {
  readonly storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  raw: RawNode
  commands: string[] = [] // The state machine.
  applied = 1 // The initial configuration has index 1.
  connected = true
  onSend: (message: PeerMessage) => void = () => {}
  onApplied: (ready: Ready) => void = () => {}

  constructor(id: number, options: Partial<RaftOptions>) {
    this.raw = new RawNode({ ...options, id, storage: this.storage })
  }

  handleReady(network: PeerMessage[]): void {
    const send = (message: PeerMessage) => {
      this.onSend(message)
      network.push(message)
    }
    const ready = this.raw.ready()
    ready.messages.forEach(send)
    this.storage.append(ready)
    ready.persistedMessages.forEach(send)
    if (ready.snapshot) throw new Error('Restore the snapshot here')
    for (const entry of ready.committedEntries) {
      if (entry.type !== 'EntryNormal') this.raw.applyConfChange(entry)
      else if (entry.data !== null) this.commands.push(decode(entry.data))
      this.applied = entry.index
    }
    this.raw.advance(ready)
    this.onApplied(ready)
  }
}

interface Cluster {
  members: readonly [Member, Member, Member]
  /** Processes Readys and delivers messages until no work is left. */
  settle: () => void
  tick: (count: number) => void
}

export function createCluster(options: Partial<RaftOptions> = {}): Cluster {
  const create = (id: number) => new Member(id, options)
  const members = [create(1), create(2), create(3)] as const

  function settle(): void {
    const network: PeerMessage[] = []
    while (members.some(({ raw }) => raw.hasReady())) {
      for (const member of members) if (member.raw.hasReady()) member.handleReady(network)
      for (const message of network.splice(0)) {
        const from = members[message.from - 1]
        const to = members[message.to - 1]
        if (from?.connected && to?.connected) to.raw.step(message)
      }
    }
  }

  function tick(count: number): void {
    for (let i = 0; i < count; i++) {
      for (const { raw } of members) raw.tick()
      settle()
    }
  }

  members[0].raw.campaign() // Elects node 1 without waiting for a timeout.
  settle()
  return { members, settle, tick }
}
