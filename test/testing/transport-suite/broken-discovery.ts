/** Deliberately broken transports that mishandle discovery. */

import type { NodeId } from 'quorate-raft'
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

const discovers = 'discovers the current description of a node, before and after start'

export const brokenDiscovery: readonly BrokenTransport[] = [
  ['cannot discover before start', RequiresStart, discovers],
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
