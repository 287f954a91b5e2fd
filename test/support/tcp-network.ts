import type { NodeId } from 'quorate-raft'
import { TcpTransport, type PeerAddress, type TcpOptions } from 'quorate-raft/tcp'
import type { TransportNetwork } from 'quorate-raft/testing'
import { freePorts } from '../../tools/support/ports.ts'
import { testCodec } from './test-codec.ts'

/** The default timeouts of a few seconds can expire on a busy machine. A test of a timeout sets its own. */
export const generousTimeouts = { connectTimeoutMs: 30_000, requestTimeoutMs: 30_000 } as const

/** Returns a loopback network in which each node keeps its port across restarts. */
export async function tcpNetwork(
  ids: readonly NodeId[],
  optionsOf: (id: NodeId) => Partial<TcpOptions> = () => ({}),
): Promise<TransportNetwork & { open: (id: NodeId) => TcpTransport }> {
  const peers = new Map<NodeId, PeerAddress>()
  for (const [i, port] of (await freePorts(ids.length)).entries())
    peers.set(ids[i]!, { host: '127.0.0.1', port })
  return {
    open: (id) =>
      new TcpTransport({
        cluster: 'test',
        listen: peers.get(id)!,
        peers,
        codec: testCodec,
        backoff: { min: 10, max: 100 },
        ...generousTimeouts,
        ...optionsOf(id),
      }),
  }
}
