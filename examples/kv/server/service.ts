/** Assembles one replica: write-ahead log, TCP transport, state machine and RaftNode. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConfState, type LogRecord, RaftNode } from 'quorate'
import { type PeerAddress, type TcpTlsOptions, TcpTransport } from 'quorate/tcp'
import { WalStorage } from 'quorate/wal'
import { type Address, formatAddress } from '../address.ts'
import { commandCodec, maxCommandBytes, resultCodec } from '../store/command.ts'
import { type KvNode, KvStore } from '../store/store.ts'

export interface ServiceOptions {
  readonly id: number
  readonly cluster: string
  /** Raft addresses by node ID, including this node's. Must be the same on all initial voters. */
  readonly peers: ReadonlyMap<number, Address>
  /** Bind address for Raft traffic. Defaults to this node's entry in `peers`. */
  readonly listen?: Address | undefined
  /** Addresses to dial instead of those in the cluster configuration, for example those of a proxy. */
  readonly dial?: ReadonlyMap<number, Address> | undefined
  readonly directory: string
  /** Wait to be added to an existing cluster instead of bootstrapping one. */
  readonly join: boolean
  readonly heartbeatIntervalMs: number
  readonly electionTimeoutMs: number
  /** Number of entries between snapshots. */
  readonly snapshotEntries: number
  /** Maximum rate of a snapshot transfer, in bytes per second. */
  readonly maxSnapshotRate: number
  /** Size of a WAL segment in bytes. */
  readonly segmentSize: number
  readonly tls?: TcpTlsOptions | undefined
  readonly insecure: boolean
  readonly logger: (record: LogRecord) => void
}

export interface Service {
  readonly options: ServiceOptions
  readonly node: KvNode
  readonly store: KvStore
  readonly storage: WalStorage
  readonly transport: TcpTransport
  /** Describes the conflict with a peer that keeps this node from finding a leader, or returns `null`. */
  mismatch(): string | null
  /** Transfers leadership, completes pending requests and closes the files. */
  stop(): Promise<void>
}

/** Recovers the state in `options.directory` and starts the node. */
export async function startService(options: ServiceOptions): Promise<Service> {
  const { id, cluster, peers, directory, segmentSize, heartbeatIntervalMs, electionTimeoutMs, logger } =
    options
  const storage = await WalStorage.open({ directory: join(directory, 'log'), cluster, node: id, segmentSize })
  try {
    const store = new KvStore()
    const transport = new KvTransport(options)
    const addresses = Object.fromEntries([...peers].map(([peer, address]) => [peer, formatAddress(address)]))
    const node: KvNode = await RaftNode.start({
      id,
      stateMachine: store,
      codecs: { command: commandCodec, result: resultCodec },
      storage,
      transport,
      bootstrap: options.join ? undefined : { voters: [...peers.keys()], addresses },
      heartbeatIntervalMs,
      electionTimeoutMs,
      // Lease reads assume bounded clock drift. Clients opt in per request.
      leases: true,
      snapshots: { everyEntries: options.snapshotEntries },
      maxSnapshotRate: options.maxSnapshotRate,
      raft: { maxSizePerMsg: 64 * 1024, maxInflightBytes: replicationWindow(electionTimeoutMs) },
      maxCommandBytes,
      logger,
    })

    let mismatch: string | null = null
    node.on('clusterMismatch', ({ message }) => (mismatch = node.leader === null ? message : null))
    node.on('leaderElected', () => (mismatch = null))

    return {
      options,
      node,
      store,
      storage,
      transport,
      mismatch: () => mismatch,
      async stop() {
        try {
          await node.stop()
        } finally {
          await storage.close()
        }
      },
    }
  } catch (error) {
    await storage.close()
    throw error
  }
}

/** Publishes this node's HTTP address through the log, retrying until the entry commits. */
export async function announce({ node, store }: Service, http: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && node.status().state !== 'removed') {
    try {
      await node.waitForLeader({ signal })
      if (store.httpAddresses.get(node.id) !== http)
        await node.propose({ type: 'announce', node: node.id, http }, { signal })
      return
    } catch {
      // There is no leader, or this node has not been added yet.
      await sleep(250, null, { ref: false })
    }
  }
}

/** Returns the IDs of all voters and learners in ascending order. */
export function memberIds({ voters, votersOutgoing, learners }: ConfState): number[] {
  return [...new Set([...voters, ...votersOutgoing, ...learners])].sort((a, b) => a - b)
}

/**
 * Returns the limit on bytes in flight per follower, from 512 KiB to 4 MiB. Encoding a large window
 * for a lagging follower delays clients, but high-latency links need one. Those links also have long
 * election timeouts, so the window scales with the timeout.
 */
function replicationWindow(electionTimeoutMs: number): number {
  return 4096 * Math.min(Math.max(electionTimeoutMs, 128), 1024)
}

/** A TcpTransport that keeps the `dial` overrides when the cluster configuration changes. */
class KvTransport extends TcpTransport {
  readonly #dial: ReadonlyMap<number, Address>

  constructor(options: ServiceOptions) {
    const { id, cluster, peers, dial = new Map<number, Address>(), listen, tls, insecure, logger } = options
    const advertise = peers.get(id) as Address
    super({
      cluster,
      listen: listen ?? advertise,
      advertise,
      peers: new Map([...peers, ...dial]),
      tls,
      insecure,
      // A forwarded membership change waits for the new node to catch up.
      requestTimeoutMs: 60_000,
      onError: (error, peer) => {
        const message = peer === null ? error.message : `node ${peer}: ${error.message}`
        logger({ level: 'warn', node: id, message, error })
      },
    })
    this.#dial = dial
  }

  override setPeer(id: number, address: PeerAddress | string): void {
    if (!this.#dial.has(id)) super.setPeer(id, address)
  }
}
