/** A recording TransportHandler and sample messages for transport tests. */

import { setTimeout } from 'node:timers/promises'
import type { NodeId, PeerMessage, TransportHandler } from 'quorate-raft'
import { confState } from './entries.ts'
import { msgApp, msgHeartbeat, msgSnap } from './messages.ts'

export class Recorder implements TransportHandler {
  readonly received: PeerMessage[] = []
  readonly unreachables: NodeId[] = []
  readonly snapshots: { readonly peer: NodeId; readonly outcome: string }[] = []
  /** Called for each received message. */
  onReceive: (message: PeerMessage) => void = () => {}
  handleRequest: (peer: NodeId, request: Uint8Array) => Promise<Uint8Array> = (_, request) =>
    Promise.resolve(request)

  receive(message: PeerMessage): void {
    this.received.push(message)
    this.onReceive(message)
  }

  unreachable(peer: NodeId): void {
    this.unreachables.push(peer)
  }

  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void {
    this.snapshots.push({ peer, outcome })
  }

  /** The terms of the received heartbeats, in order. */
  get heartbeatTerms(): number[] {
    return this.received.flatMap((message) => (message.type === 'MsgHeartbeat' ? [message.term] : []))
  }
}

/** Polls `condition` until it holds. The default timeout only has to catch hangs, also on a busy machine. */
export async function until(
  condition: () => boolean,
  description = 'the condition',
  timeoutMs = 30_000,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!condition()) {
    if (performance.now() > deadline)
      throw new Error(`Timed out after ${timeoutMs} ms waiting for ${description}`)
    await setTimeout(2)
  }
}

/** Returns a heartbeat. Tests use its term as a sequence number. */
export function heartbeat(from: NodeId, to: NodeId, term = 1): PeerMessage {
  return msgHeartbeat([from, to, term])
}

/** Returns a MsgApp with one entry of `size` bytes. */
export function append(from: NodeId, to: NodeId, size: number, index = 1): PeerMessage {
  const data = new Uint8Array(size)
  return msgApp([from, to, 1], {
    prevLogIndex: index - 1,
    entries: [{ type: 'EntryNormal', index, term: 1, data }],
  })
}

/** Returns a MsgSnap that carries `data`. */
export function snap(from: NodeId, to: NodeId, data: Uint8Array, index = 5): PeerMessage {
  return msgSnap([from, to, 2], { index, term: 2, confState: confState({ voters: [1, 2] }), data })
}
