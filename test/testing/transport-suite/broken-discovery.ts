/** Deliberately broken transports that mishandle discovery. */

import type { NodeId, PeerMessage } from 'quorate-raft'
import type { ClusterTransportHandler } from 'quorate-raft/cluster'
import { type BrokenTransport, FakeTransport } from './fake-transport.ts'

class RequiresStart extends FakeTransport {
  override discover(...args: Parameters<FakeTransport['discover']>): Promise<Uint8Array> {
    return this.handler === null ? Promise.reject(new Error('not running')) : super.discover(...args)
  }
}

class CachesDescription extends FakeTransport {
  #description: Promise<Uint8Array> | undefined

  override discover(...args: Parameters<FakeTransport['discover']>): Promise<Uint8Array> {
    this.#description ??= super.discover(...args)
    return this.#description
  }
}

class FailsPermanently extends FakeTransport {
  override discover(...args: Parameters<FakeTransport['discover']>): Promise<Uint8Array> {
    return super.discover(...args).catch(() => {
      throw Object.assign(new Error('failed'), { isPermanent: true })
    })
  }
}

class DropsInvitations extends FakeTransport {
  override discover(address: string, signal?: AbortSignal): Promise<Uint8Array> {
    return super.discover(address, signal)
  }
}

class TruncatesIds extends FakeTransport {
  override start(self: NodeId, handler: ClusterTransportHandler): Promise<void> {
    return super.start(self >>> 0, handler)
  }
}

class KeepsEarlierId extends FakeTransport {
  override start(self: NodeId, handler: ClusterTransportHandler): Promise<void> {
    const earlier = this.self
    const started = super.start(self, handler)
    if (earlier !== 0) this.network.running.set(earlier, this)
    return started
  }
}

class ChangesAddress extends FakeTransport {
  override get advertisedAddress(): string {
    return String(this.self)
  }
}

class KeepsFirstAddress extends FakeTransport {
  readonly #addresses = new Map<NodeId, string>()

  override setPeer(id: NodeId, address: string): void {
    this.#addresses.getOrInsert(id, address)
  }

  protected override deliver(message: PeerMessage): void {
    const actual = this.network.running.get(message.to)?.advertisedAddress
    if (actual === (this.#addresses.get(message.to) ?? actual)) super.deliver(message)
  }
}

class ValidatesNothing extends FakeTransport {
  validateAddress(): void {}

  override setPeer(_id: NodeId, address: string): void {
    if (address === '') throw new Error('invalid')
  }
}

class ForgetsReleasedPeer extends FakeTransport {
  readonly #released = new Set<NodeId>()

  releasePeer(id: NodeId): void {
    this.#released.add(id)
  }

  protected override deliver(message: PeerMessage): void {
    if (!this.#released.has(message.to)) super.deliver(message)
  }
}

class OverstatesLimit extends FakeTransport {
  readonly maxMessageBytes = 8192

  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return request.length > 4096 ? Promise.reject(new Error('too large')) : super.request(to, request, signal)
  }
}

class StopsOnlyOnce extends FakeTransport {
  override stop(): Promise<void> {
    return this.handler === null ? Promise.reject(new Error('not running')) : super.stop()
  }
}

const discovers = 'discovers the current description of a node, before and after start'

export const brokenDiscovery: readonly BrokenTransport[] = [
  ['cannot discover before start', RequiresStart, discovers],
  ['keeps its earlier id', KeepsEarlierId, 'changes its id if it is started again'],
  ['changes its address with its id', ChangesAddress, 'changes its id if it is started again'],
  ['keeps the first address of a peer', KeepsFirstAddress, 'follows a node to a new address'],
  ['validates no address', ValidatesNothing, 'validates addresses as setPeer does, and changes none'],
  ['forgets a released peer', ForgetsReleasedPeer, 'still delivers to a peer that it has released'],
  ['overstates its limit', OverstatesLimit, 'carries as much as maxMessageBytes declares, up to 16 MiB'],
  ['stops only while it runs', StopsOnlyOnce, 'can be stopped before it has started, and twice'],
  ['caches descriptions', CachesDescription, discovers],
  ['drops invitations', DropsInvitations, 'passes the address of the sender only with an invitation'],
  [
    'marks every failed discovery as permanent',
    FailsPermanently,
    'fails a discovery as transient if it is aborted, the handler throws or the node is down',
  ],
  [
    'truncates ids to 32 bits',
    TruncatesIds,
    'delivers to the advertised address of a node with an id of 48 bits',
  ],
]
