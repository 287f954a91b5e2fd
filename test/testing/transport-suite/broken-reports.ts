/** Deliberately broken transports that mishandle failure reports, reconnection or shutdown. */

import type { NodeId, PeerMessage } from 'quorate-raft'
import type { ClusterTransportHandler } from 'quorate-raft/cluster'
import { type BrokenTransport, FakeTransport } from './fake-transport.ts'

class DeliversSynchronously extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    if (message.type === 'MsgVote') this.deliver(message)
    else super.enqueue(message)
  }
}

class ReportsSynchronously extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    if (this.network.running.has(message.to)) super.enqueue(message)
    else this.report(message, false)
  }
}

class ThrowsIfPeerDown extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    if (!this.network.running.has(message.to)) throw new Error('no connection')
    super.enqueue(message)
  }
}

class NeverReportsUnreachable extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    if (delivered) super.report(message, delivered)
    else if (message.type === 'MsgSnap') this.handler?.snapshotSent(message.to, 'failure')
  }
}

class ReportsAllPeers extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    super.report(message, delivered)
    if (!delivered) for (const id of this.network.running.keys()) this.handler?.unreachable(id)
  }
}

class BlocksOnDownPeer extends FakeTransport {
  #isStuck = false

  protected override enqueue(message: PeerMessage): void {
    if (!this.network.running.has(message.to)) this.#isStuck = true
    if (!this.#isStuck) super.enqueue(message)
    else this.schedule(() => this.handler?.unreachable(message.to))
  }
}

class UnboundedQueue extends FakeTransport {
  protected override enqueue(message: PeerMessage): void {
    const poll = (): void => {
      if (this.handler !== null && !this.network.running.has(message.to)) this.schedule(poll)
      else this.deliver(message)
    }
    if (message.type === 'MsgApp') poll()
    else super.enqueue(message)
  }
}

class ReportsTwice extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    super.report(message, delivered)
    if (message.type === 'MsgSnap') this.schedule(() => this.handler?.snapshotSent(message.to, 'finish'))
  }
}

class NeverReportsSnapshot extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    if (!delivered) this.handler?.unreachable(message.to)
  }
}

class ReportsOncePerPeer extends FakeTransport {
  readonly #reported = new Set<NodeId>()

  protected override report(message: PeerMessage, delivered: boolean): void {
    if (message.type === 'MsgSnap' && this.#reported.has(message.to)) return
    super.report(message, delivered)
    if (message.type === 'MsgSnap') this.#reported.add(message.to)
  }
}

class AlwaysFinished extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    if (!delivered) this.handler?.unreachable(message.to)
    if (message.type === 'MsgSnap') this.handler?.snapshotSent(message.to, 'finish')
  }
}

class ReportsAppends extends FakeTransport {
  protected override report(message: PeerMessage, delivered: boolean): void {
    super.report(message, delivered)
    if (message.type === 'MsgApp') this.handler?.snapshotSent(message.to, 'finish')
  }
}

class DropsSilently extends FakeTransport {
  #waiting = 0

  protected override enqueue(message: PeerMessage): void {
    if (this.#waiting >= 10) return
    this.#waiting++
    super.enqueue(message)
  }

  protected override deliver(message: PeerMessage): void {
    this.#waiting--
    super.deliver(message)
  }
}

class ReceivesAfterStop extends FakeTransport {
  #last: ClusterTransportHandler | null = null

  override stop(): Promise<void> {
    this.#last = this.handler
    return super.stop().then(() => void this.network.running.set(this.self, this))
  }

  override receive(message: PeerMessage): void {
    ;(this.handler ?? this.#last)?.receive(message)
  }
}

class ReportsAfterStop extends FakeTransport {
  override stop(): Promise<void> {
    const { handler } = this
    if (handler !== null) this.schedule(() => handler.unreachable(2))
    return super.stop()
  }
}

class NeverReconnects extends FakeTransport {
  readonly #gone = new Set<NodeId>()

  protected override deliver(message: PeerMessage): void {
    if (!this.network.running.has(message.to)) this.#gone.add(message.to)
    if (!this.#gone.has(message.to)) super.deliver(message)
    else this.report(message, false)
  }
}

class HoldsOldPeer extends FakeTransport {
  readonly #known = new Map<NodeId, FakeTransport>()

  protected override deliver(message: PeerMessage): void {
    const target = this.#known.get(message.to) ?? this.network.running.get(message.to)
    if (target !== undefined) this.#known.set(message.to, target)
    target?.receive(message)
    this.report(message, this.network.running.has(message.to))
  }
}

class NotReentrant extends FakeTransport {
  #isBusy = false

  override send(messages: readonly PeerMessage[]): void {
    if (this.#isBusy) throw new Error('busy')
    super.send(messages)
  }

  override receive(message: PeerMessage): void {
    this.#isBusy = true
    super.receive(message)
    this.#isBusy = false
  }
}

export const brokenReports: readonly BrokenTransport[] = [
  ['delivers synchronously', DeliversSynchronously, 'never calls a handler synchronously from send'],
  ['reports failures synchronously', ReportsSynchronously, 'never calls a handler synchronously from send'],
  ['throws if the peer is down', ThrowsIfPeerDown, 'does not throw when sending to a peer that is down'],
  [
    'never reports an unreachable peer',
    NeverReportsUnreachable,
    'reports a peer that is down as unreachable',
  ],
  ['reports all peers when one is down', ReportsAllPeers, 'reports only the stopped peer as unreachable'],
  ['blocks all peers when one is down', BlocksOnDownPeer, 'delivers to other peers while one is down'],
  ['has an unbounded queue', UnboundedQueue, 'bounds the queue for a peer that is down'],
  ['reports a snapshot twice', ReportsTwice, 'reports a delivered snapshot once, as finished'],
  [
    'never reports a snapshot',
    NeverReportsSnapshot,
    'reports a snapshot for a peer that is down once, as failed',
  ],
  [
    'reports only the first snapshot',
    ReportsOncePerPeer,
    'reports each of several snapshots once, with its peer',
  ],
  [
    'reports every snapshot as finished',
    AlwaysFinished,
    'reports a snapshot for a peer that is down once, as failed',
  ],
  ['reports appends as snapshots', ReportsAppends, 'calls snapshotSent only for snapshots'],
  [
    'does not report snapshots dropped by a full queue',
    DropsSilently,
    'reports each snapshot dropped by a full queue',
  ],
  ['receives after stop', ReceivesAfterStop, 'receives nothing after stop'],
  ['reports after stop', ReportsAfterStop, 'reports nothing after stop'],
  ['never reconnects', NeverReconnects, 'connects to a peer that starts late'],
  [
    'keeps sending to a stopped instance of a peer',
    HoldsOldPeer,
    'reconnects to a restarted peer in both directions',
  ],
  ['throws if a handler calls send', NotReentrant, 'allows a handler to call send'],
]
