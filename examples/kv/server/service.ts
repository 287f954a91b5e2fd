/** One node of the service: its log, its snapshots, its network and the node over them. */

import { join } from 'node:path'
import { type ConfState, type LogRecord, RaftNode } from 'quorate'
import type { TcpTlsOptions } from 'quorate/tcp'
import { FileSnapshotStore, WalStorage } from 'quorate/wal'
import { type Address, formatAddress } from '../arguments.ts'
import {
  type Command,
  commandCodec,
  maxKeyBytes,
  maxValueBytes,
  type Result,
  resultCodec,
} from '../store/command.ts'
import { type Entry, KvMachine, type Query } from '../store/machine.ts'
import type { KvNode } from './kv-node.ts'
import { Lookout } from './lookout.ts'
import { Meter } from './meter.ts'
import { KvTransport } from './transport.ts'

/** What a node is started with. */
export interface ServiceOptions {
  readonly id: number
  readonly cluster: string
  /** Where the nodes reach each other, this one included. */
  readonly peers: ReadonlyMap<number, Address>
  /** Where this node listens for the others, if that is not its address among the peers. */
  readonly listen: Address | null
  /** Ways to peers that go before what the cluster says of their addresses. */
  readonly dial: ReadonlyMap<number, Address>
  /** Where clients reach this node. */
  readonly http: string
  readonly directory: string
  /** Does it wait to be added, in place of starting a new cluster? */
  readonly join: boolean
  readonly heartbeatIntervalMs: number
  readonly electionTimeoutMs: number
  readonly snapshotEntries: number
  /** Of a file of the log. */
  readonly segmentBytes: number
  readonly tls: TcpTlsOptions | null
  readonly insecure: boolean
  readonly log: (line: LogRecord) => void
}

/** A node that runs. */
export class Service {
  readonly options: ServiceOptions
  readonly node: KvNode
  readonly machine: KvMachine
  readonly transport: KvTransport
  readonly meter = new Meter()
  readonly startedAt = performance.now()
  readonly storage: WalStorage
  readonly snapshots: FileSnapshotStore
  readonly #lookout: Lookout
  #isMember = false

  private constructor(
    options: ServiceOptions,
    parts: {
      node: KvNode
      machine: KvMachine
      transport: KvTransport
      storage: WalStorage
      snapshots: FileSnapshotStore
    },
  ) {
    this.options = options
    this.node = parts.node
    this.machine = parts.machine
    this.transport = parts.transport
    this.storage = parts.storage
    this.snapshots = parts.snapshots
    this.meter.watch(this.node)
    this.#lookout = new Lookout(options, parts)
    const look = (): void => {
      this.#isMember = memberIds(this.node.status().confState).includes(options.id)
    }
    look()
    this.node.on('membershipChanged', look).on('snapshotInstalled', look)
  }

  /** Does this node belong to the cluster, as far as it knows? */
  get isMember(): boolean {
    return this.#isMember
  }

  /** Opens what the disk holds, and joins the others. Throws a RaftError that says what is wrong. */
  static async start(options: ServiceOptions): Promise<Service> {
    const { id, cluster, directory, segmentBytes: segmentSize } = options
    const storage = await WalStorage.open({
      directory: join(directory, 'log'),
      cluster,
      node: id,
      segmentSize,
    })
    let snapshots: FileSnapshotStore | null = null
    try {
      snapshots = await FileSnapshotStore.open({ directory: join(directory, 'snapshots') })
      const machine = new KvMachine()
      const transport = new KvTransport(options, snapshots)
      const node = await RaftNode.start<Command, Result, Query, Entry | null>({
        id,
        stateMachine: machine,
        codecs: { command: commandCodec, result: resultCodec },
        storage,
        transport,
        snapshotStore: snapshots,
        bootstrap: options.join ? undefined : firstVoters(options.peers),
        heartbeatIntervalMs: options.heartbeatIntervalMs,
        electionTimeoutMs: options.electionTimeoutMs,
        // A read by lease is as safe as the clocks are even; clients ask for it, or they do not.
        leases: true,
        snapshots: { everyEntries: options.snapshotEntries },
        raft: { maxSizePerMsg: 64 * 1024, maxInflightBytes: windowFor(options.electionTimeoutMs) },
        // A value, the value that it is expected to replace, and the key.
        maxCommandBytes: 2 * maxValueBytes + maxKeyBytes + 64,
        log: options.log,
      })
      return new Service(options, { node, machine, transport, storage, snapshots })
    } catch (error) {
      await snapshots?.close()
      await storage.close()
      throw error
    }
  }

  /** Tells the cluster where this node answers HTTP, once there is a leader; tried again until the cluster has taken it. */
  async announce(signal: AbortSignal): Promise<void> {
    const { id, http } = this.options
    while (!signal.aborted && this.machine.nodes.get(id) !== http) {
      try {
        await this.node.waitForLeader({ signal })
        if (this.machine.nodes.get(id) === http) return
        await this.node.propose({ type: 'announce', node: id, http }, { signal })
        // It is in the log, even where this node has yet to get there: one that joins may have far to go.
        return
      } catch {
        // Nobody leads, or nobody has added this node yet.
        await new Promise((resolve) => setTimeout(resolve, 250))
      }
    }
  }

  /** Hands leadership over, serves who waits, and closes the log. */
  async stop(): Promise<void> {
    this.#lookout.end()
    await this.node.stop()
    await this.close()
  }

  /** Only closes the log: after the node has stopped. */
  async close(): Promise<void> {
    this.#lookout.end()
    await this.snapshots.close()
    await this.storage.close()
  }
}

/**
 * Bytes that may be on their way to a follower. To encode the usual 4 MiB of small entries for one that catches up keeps clients waiting
 * for 50 ms; yet long ways need that much, and they are where timeouts are long. A round trip of a tenth of one allows 40 MB a second.
 */
function windowFor(electionTimeoutMs: number): number {
  return 4096 * Math.min(Math.max(electionTimeoutMs, 128), 1024)
}

/** All of them, in order. */
export function memberIds({ voters, votersOutgoing, learners }: ConfState): readonly number[] {
  return [...new Set([...voters, ...votersOutgoing, ...learners])].sort((a, b) => a - b)
}

function firstVoters(peers: ReadonlyMap<number, Address>): {
  voters: number[]
  addresses: Record<number, string>
} {
  const addresses = Object.fromEntries([...peers].map(([id, where]) => [id, formatAddress(where)]))
  return { voters: [...peers.keys()], addresses }
}
