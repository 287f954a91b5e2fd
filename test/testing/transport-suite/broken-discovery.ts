/** Deliberately broken transports that mishandle discovery. */

import type { NodeId, TransportHandler } from 'quorate'
import { type BrokenTransport, FakeTransport } from './fake-transport.ts'

class RequiresStart extends FakeTransport {
  override discover(address: string, signal?: AbortSignal): Promise<Uint8Array> {
    return this.handler === null ? Promise.reject(new Error('not running')) : super.discover(address, signal)
  }
}

class CachesDescription extends FakeTransport {
  #description: Promise<Uint8Array> | undefined

  override discover(address: string, signal?: AbortSignal): Promise<Uint8Array> {
    this.#description ??= super.discover(address, signal)
    return this.#description
  }
}

class FailsPermanently extends FakeTransport {
  override discover(address: string, signal?: AbortSignal): Promise<Uint8Array> {
    return super.discover(address, signal).catch(() => {
      throw Object.assign(new Error('failed'), { isPermanent: true })
    })
  }
}

class TruncatesIds extends FakeTransport {
  override start(self: NodeId, handler: TransportHandler): Promise<void> {
    return super.start(self >>> 0, handler)
  }
}

const discovers = 'discovers the current description of a node, before and after start'

export const brokenDiscovery: readonly BrokenTransport[] = [
  ['cannot discover before start', RequiresStart, discovers],
  ['caches descriptions', CachesDescription, discovers],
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
