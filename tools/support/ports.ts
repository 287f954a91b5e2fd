/** Reserves TCP ports for tests and tools. A server that never restarts can listen on port 0 instead. */

import { createSocket } from 'node:dgram'
import { connect } from 'node:net'
import { isMainThread } from 'node:worker_threads'

/** Reserves unused ports until this process exits. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, () => reserveOffsets([0])))
}

/**
 * Reserves `count` consecutive ports, and those that are 1,000 higher. Returns the lowest. The guides and the
 * KV example derive their Raft and HTTP ports in this way.
 */
export function freeBasePort(count: number): Promise<number> {
  return reserveOffsets(Array.from({ length: count }, (_, i) => [i, 1000 + i]).flat())
}

export interface GuidePorts {
  /** The substitutes for `7100 + n` and `8100 + n`. */
  readonly raft: (n: number) => number
  readonly http: (n: number) => number
  /** Replaces the ports in a program. */
  readonly substitute: (code: string) => string
}

/**
 * Reserves substitutes for the ports of the guides, from 7100 and 8100, on which an example may be running.
 */
export async function guidePorts(): Promise<GuidePorts> {
  const base = await freeBasePort(10)
  return {
    raft: (n) => base + n,
    http: (n) => base + 1000 + n,
    substitute: (code) => code.replaceAll(/\b[78]10\d\b/g, (port) => String(base + Number(port) - 7100)),
  }
}

async function reserveOffsets(offsets: readonly number[]): Promise<number> {
  // Threads share their file descriptors. A child process that another thread forks inherits every listener
  // and holds its port until `exec`, so a server that restarts in that interval fails with EADDRINUSE.
  if (!isMainThread) throw new Error('Cannot reserve ports in a worker thread. Run Vitest with --pool=forks')

  for (let attempt = 0; attempt < 100; attempt++) {
    // Below the ephemeral range, so that an outgoing connection cannot take a node's port while it restarts.
    const base = 12_000 + Math.floor(Math.random() * 18_000)
    const results = await Promise.all(offsets.map((offset) => reserve(base + offset)))
    if (results.every(Boolean)) return base
  }
  throw new Error(`Cannot reserve ${offsets.length} ports in 100 attempts`)
}

/** Binds the same UDP port until the process exits, as a lock against concurrent tests. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref()
    socket.once('error', () => socket.close(() => resolve(false)))
    socket.bind({ port, address: '127.0.0.1', exclusive: true }, () => resolve(isFree(port)))
  })
}

/** Returns whether no server accepts connections on the port. */
function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', () => resolve(true))
  })
}
