/** Deliberately broken transports that corrupt or misroute messages. */

import type { Entry, PeerMessage, TransportMessage } from 'quorate-raft'
import { decodeMessage, encodeMessage } from 'quorate-raft/codec'
import { ReassemblyBuffer, swapPieces } from '../pieces.ts'
import { type BrokenTransport, FakeTransport } from './fake-transport.ts'

/** Corrupts messages in transit. */
abstract class Corrupting extends FakeTransport {
  protected override deliver(message: PeerMessage): void {
    super.deliver(this.corrupt(message))
  }

  protected abstract corrupt(message: PeerMessage): PeerMessage
}

class AltersBytes extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgReadIndex' && message.type !== 'MsgReadIndexResp') return message
    return { ...message, context: message.context.map((byte) => byte & 0x7f) }
  }
}

class AsJson extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    const isSmall = message.type === 'MsgSnap' && message.snapshot.data.length < 1000
    return isSmall ? (JSON.parse(JSON.stringify(message)) as PeerMessage) : message
  }
}

class DropsNulls extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return Object.fromEntries(
      Object.entries(message).filter(([, value]) => value !== null),
    ) as unknown as PeerMessage
  }
}

class NullIsZero extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return 'session' in message ? { ...message, session: message.session ?? 0 } : message
  }
}

class TruncatesIntegers extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return message.type === 'MsgAppResp' && !message.reject
      ? { ...message, match: message.match >>> 0 }
      : message
  }
}

class UnsignedPriority extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return message.type === 'MsgVote' ? { ...message, priority: Math.abs(message.priority) } : message
  }
}

class LosesTransfer extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return message.type === 'MsgPreVote' ? { ...message, transfer: false } : message
  }
}

class EmptyBecomesNull extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgApp') return message
    const emptied = (entry: Entry): Entry =>
      entry.type === 'EntryNormal' && entry.data?.length === 0 ? { ...entry, data: null } : entry
    return { ...message, entries: message.entries.map(emptied) }
  }
}

class TruncatesSnapshots extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgSnap') return message
    return { ...message, snapshot: { ...message.snapshot, data: message.snapshot.data.slice(0, 2 ** 16) } }
  }
}

class TruncatesAppends extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgApp') return message
    const cut = (entry: Entry): Entry =>
      entry.type === 'EntryNormal' && entry.data !== null
        ? { ...entry, data: entry.data.slice(0, 2 ** 16) }
        : entry
    return { ...message, entries: message.entries.map(cut) }
  }
}

class SwapsSnapshotFrames extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgSnap') return message
    return { ...message, snapshot: { ...message.snapshot, data: swapPieces(message.snapshot.data) } }
  }
}

class OverwritesSender extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    return { ...message, from: this.self }
  }
}

class DropsRequireQuorum extends Corrupting {
  protected corrupt(message: PeerMessage): PeerMessage {
    if (message.type !== 'MsgReadIndex') return message
    const { requireQuorum: _, ...rest } = message
    return rest
  }
}

class DropsFingerprint extends Corrupting {
  protected corrupt(message: TransportMessage): TransportMessage {
    const { fingerprint: _, ...rest } = message
    return rest
  }
}

class TruncatesFingerprint extends Corrupting {
  protected corrupt(message: TransportMessage): TransportMessage {
    return message.fingerprint === undefined
      ? message
      : { ...message, fingerprint: message.fingerprint >>> 0 }
  }
}

class MutatesMessages extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    Object.assign(message, { sentBy: this.self })
    super.enqueue(message)
  }
}

class DropsTimeoutNow extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    if (message.type !== 'MsgTimeoutNow') super.enqueue(message)
  }
}

class Broadcasts extends FakeTransport {
  protected override deliver(message: PeerMessage): void {
    super.deliver(message)
    for (const [id, target] of this.network.running)
      if (id !== message.to && id !== this.self) target.receive(message)
  }
}

class TruncatesIds extends FakeTransport {
  protected override deliver(message: PeerMessage): void {
    const to = [...this.network.running.keys()].find((id) => id >>> 0 === message.to >>> 0) ?? message.to
    this.network.running.get(to)?.receive(message)
    this.report(message, true)
  }
}

class SendsToFirstOnly extends FakeTransport {
  override send(messages: readonly PeerMessage[]): void {
    const to = messages[0]?.to ?? 0
    super.send(messages.filter((message) => message.to === to))
    for (const message of messages)
      if (message.to !== to) this.schedule(() => this.handler?.unreachable(message.to))
  }
}

class EchoesForwarded extends FakeTransport {
  protected override deliver(message: PeerMessage): void {
    super.deliver(message)
    if (message.from !== this.self) this.network.running.get(message.from)?.receive(message)
  }
}

class FailsOnEmptySend extends FakeTransport {
  override send(messages: readonly PeerMessage[]): void {
    super.send(messages)
    if (messages.length === 0) this.schedule(() => this.handler?.unreachable(2))
  }
}

class ReusesReceiveBuffer extends FakeTransport {
  readonly #buffer = new Uint8Array(2 ** 21)

  override receive(message: PeerMessage): void {
    const bytes = encodeMessage(message)
    this.#buffer.set(bytes)
    super.receive(decodeMessage(this.#buffer.subarray(0, bytes.length)))
  }
}

function reusesReassemblyBuffer(type: PeerMessage['type']): typeof FakeTransport {
  return class extends FakeTransport {
    readonly #buffer = new ReassemblyBuffer()

    override receive(message: PeerMessage): void {
      super.receive(
        message.type === type ? decodeMessage(this.#buffer.join(encodeMessage(message))) : message,
      )
    }
  }
}

class HintsFromSend extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    if (!this.network.running.has(message.to)) this.handler?.exited?.(message.to)
    super.enqueue(message)
  }
}

class RepeatsMessages extends FakeTransport {
  override receive(message: PeerMessage): void {
    super.receive(message)
    super.receive(message)
  }
}

class RepeatsAfterReconnect extends FakeTransport {
  #last: { readonly target: FakeTransport; readonly message: PeerMessage } | null = null

  protected override deliver(message: PeerMessage): void {
    const target = this.network.running.get(message.to)
    if (this.#last?.message.to === message.to && this.#last.target !== target)
      target?.receive(this.#last.message)
    if (target !== undefined) this.#last = { target, message }
    super.deliver(message)
  }
}

class HasUndeclaredLimit extends FakeTransport {
  override receive(message: PeerMessage): void {
    if (encodeMessage(message).length <= 4 * 2 ** 20) super.receive(message)
  }
}

export const brokenTransports: readonly BrokenTransport[] = [
  ['repeats every message', RepeatsMessages, 'delivers a MsgProp at most once'],
  ['repeats a message after it reconnects', RepeatsAfterReconnect, 'delivers a MsgProp at most once'],
  [
    'has an undeclared limit of 4 MiB',
    HasUndeclaredLimit,
    'delivers a 4.1 MiB MsgApp, or declares a lower maxMessageBytes',
  ],
  ['reuses its receive buffer', ReusesReceiveBuffer, 'does not reuse the buffer of a received message'],
  ['calls exited from send', HintsFromSend, 'never calls a handler synchronously from send'],
  ['clears the high bit of bytes', AltersBytes, 'delivers every variant of MsgReadIndex intact'],
  ['encodes bytes as JSON', AsJson, 'delivers every variant of MsgSnap intact'],
  ['drops null properties', DropsNulls, 'delivers every variant of MsgHeartbeat intact'],
  ['turns a null session into 0', NullIsZero, 'delivers every variant of MsgAppResp intact'],
  ['truncates integers to 32 bits', TruncatesIntegers, 'delivers every variant of MsgAppResp intact'],
  ['drops the sign of a priority', UnsignedPriority, 'delivers every variant of MsgVote intact'],
  ['drops the transfer flag', LosesTransfer, 'delivers every variant of MsgPreVote intact'],
  ['drops requireQuorum', DropsRequireQuorum, 'delivers every variant of MsgReadIndex intact'],
  ['turns empty data into null', EmptyBecomesNull, 'delivers every variant of MsgApp intact'],
  ['truncates large snapshots', TruncatesSnapshots, 'delivers a 1 MiB snapshot intact'],
  ['truncates large entries', TruncatesAppends, 'delivers a 1 MiB MsgApp intact'],
  ['overwrites the sender', OverwritesSender, 'preserves the original sender of a forwarded message'],
  [
    'drops the fingerprint',
    DropsFingerprint,
    'preserves the fingerprint and the incarnation of every message',
  ],
  [
    'truncates the fingerprint to 32 bits',
    TruncatesFingerprint,
    'preserves the fingerprint and the incarnation of every message',
  ],
  ['mutates messages', MutatesMessages, 'does not mutate messages'],
  ['drops one message type', DropsTimeoutNow, 'delivers every variant of MsgTimeoutNow intact'],
  ['broadcasts every message', Broadcasts, 'delivers each message only to its recipient'],
  ['truncates node ids to 32 bits', TruncatesIds, 'distinguishes large node ids'],
  ['sends only to the first recipient of a call', SendsToFirstOnly, 'sends to several nodes in one call'],
  [
    'echoes a forwarded message to its origin',
    EchoesForwarded,
    'preserves the original sender of a forwarded message',
  ],
  ['reports a failure for an empty send', FailsOnEmptySend, 'does nothing for an empty array of messages'],
  ['swaps two frames of a snapshot', SwapsSnapshotFrames, 'delivers a 1 MiB snapshot intact'],
  ...(['MsgApp', 'MsgSnap'] as const).map((type): BrokenTransport => [
    `reassembles every large ${type} in one buffer`,
    reusesReassemblyBuffer(type),
    'does not reuse the buffer of a received message',
  ]),
]
