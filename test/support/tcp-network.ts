import type { NodeId } from 'quorate'
import { TcpTransport, type PeerAddress, type TcpOptions } from 'quorate/tcp'
import type { TransportNetwork } from 'quorate/testing'
import { createSocket } from 'node:dgram'
import { connect } from 'node:net'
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

/**
 * Reserves unused TCP ports. They are below the ephemeral range, so that an outgoing connection cannot take a
 * node's port while it restarts. They are also below 20,000, where the unreserved ports of the KV tests begin.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = 12_000 + Math.floor(Math.random() * 8000)
    if ((await reserve(port)) && (await isFree(port))) ports.push(port)
  }
  return ports
}

/** Binds the same UDP port until the process exits, as a lock against concurrent tests. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref()
    socket.once('error', () => resolve(false))
    socket.bind({ port, address: '127.0.0.1', exclusive: true }, () => resolve(true))
  })
}

/**
 * Probes by connecting. A child process that another thread is forking would inherit a listener, and hold the port until
 * its `exec`.
 */
function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', () => resolve(true))
  })
}
