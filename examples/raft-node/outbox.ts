/**
 * A command records an email, and a leader task sends it. If the leader crashes before it has proposed
 * `sent`, the next leader sends the email again.
 */

import { setInterval, setTimeout } from 'node:timers/promises'
import type { ApplyContext, StateMachine } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'

type Command = { type: 'queue'; address: string } | { type: 'sent'; id: number }

class Outbox implements StateMachine<Command, void, void, [number, string][]> {
  pending = new Map<number, string>()
  apply(command: Command, { revision }: ApplyContext) {
    if (command.type === 'queue') this.pending.set(revision, command.address)
    else this.pending.delete(command.id)
  }
  query() {
    return [...this.pending]
  }
  snapshot() {
    return Buffer.from(JSON.stringify([...this.pending]))
  }
  restore(snapshot: Uint8Array) {
    this.pending = new Map(JSON.parse(Buffer.from(snapshot).toString()) as [number, string][])
  }
}

const node = await openNode({ name: 'a', directory: 'data/outbox', stateMachine: new Outbox() })
node.whileLeader(async ({ signal }) => {
  for await (const _ of setInterval(1000, null, { signal })) {
    for (const [id, address] of await node.read(undefined, { signal })) {
      console.log('sending to', address)
      await node.propose({ type: 'sent', id }, { signal })
    }
  }
})

await node.propose({ type: 'queue', address: 'ada@example.com' })
while ((await node.read()).length > 0) await setTimeout(100)
await node.stop()
