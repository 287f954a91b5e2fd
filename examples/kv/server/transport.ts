/** How a node reaches the others: over TCP. */

import { type PeerAddress, TcpTransport } from 'quorate/tcp'
import type { FileSnapshotStore } from 'quorate/wal'
import type { Address } from '../arguments.ts'
import type { ServiceOptions } from './service.ts'

/** TcpTransport, with ways to some peers that no change of the membership can change: through a proxy, say. */
export class KvTransport extends TcpTransport {
  readonly #dial: ReadonlyMap<number, PeerAddress>

  constructor(
    { id, cluster, peers, dial, listen, tls, insecure, log }: ServiceOptions,
    snapshots: FileSnapshotStore,
  ) {
    const own = peers.get(id) as Address
    super({
      cluster,
      listen: listen ?? own,
      advertise: own,
      peers: new Map([...peers, ...dial]),
      snapshots,
      tls: tls ?? undefined,
      insecure,
      // Changes of the membership wait for a learner to catch up.
      requestTimeout: 60_000,
      onError: (error, peer) => {
        const message = `${peer === null ? '' : `node ${peer}: `}${error.message}`
        log({ level: 'warn', node: id, message, error })
      },
    })
    this.#dial = dial
  }

  override setPeer(id: number, given: PeerAddress | string): void {
    if (!this.#dial.has(id)) super.setPeer(id, given)
  }
}
