/**
 * Runs RaftNodes on virtual time, each with a WAL on a simulated disk, connected by a MemNetwork.
 *
 * The nodes are named members, as with `openNode`. The node on host 1 has the name `n1` and the address
 * `host-1`. The methods of {@link NodeCluster} take the numbers of hosts. Only an initial member has that
 * number as its id, so use `cluster.node(host).id` for any other in messages, calls of `network` and
 * membership changes.
 */

import { MemNetwork, MemTransport, type NodeId, seededRandom, type TransportMessage } from 'quorate-raft'
import {
  type ApplyContext,
  type ClusterTransport,
  type ClusterTransportHandler,
  type Logger,
  type NodeEvent,
  RaftNode,
  type RaftNodeOptions,
  type StateMachine,
  type VersionContext,
} from 'quorate-raft/cluster'
import { invariants } from 'quorate-raft/testing'
import { WalStorage } from 'quorate-raft/wal'
import { test, vi } from 'vitest'
import { decodeRequest } from '../../src/cluster/peers/rpc/request-envelope.ts'
import type { RpcRequest } from '../../src/cluster/peers/rpc/rpc.ts'
import type { FileSystem } from '../../src/storage/fs/file-system.ts'
import { SimulatedFileSystem } from '../../tools/sim/common/env/file-system.ts'
import { type VirtualClock, VirtualTime } from '../../tools/sim/common/env/virtual-clock.ts'
import { exposeCalls } from './node-calls.ts'

export type TestNode = RaftNode<unknown, unknown, unknown, unknown>
type Machine = StateMachine<unknown, unknown, unknown, unknown>

export interface NodeOptions extends Partial<RaftNodeOptions<unknown, unknown, unknown, unknown>> {
  /** Another build of quorate. */
  readonly release?: { readonly RaftNode: typeof RaftNode }
  /** The address of a named node. The default is `host-<id>`. */
  readonly address?: string
  /** Creates the state machine for each start. The default is a {@link ListMachine}. */
  readonly machine?: (host: Host) => ListMachine
}

/**
 * Appends each command to a list and returns the new length, so that lost and repeated commands are visible.
 */
export class ListMachine implements Machine {
  items: unknown[] = []

  apply(command: unknown, _context?: ApplyContext): unknown {
    return this.items.push(command)
  }

  query(_query?: unknown, _context?: VersionContext): unknown {
    return [...this.items]
  }

  snapshot(_context?: VersionContext): ReturnType<Machine['snapshot']> {
    return Buffer.from(JSON.stringify(this.items))
  }

  restore(bytes: Uint8Array, _context?: VersionContext): void | Promise<void> {
    this.items = JSON.parse(Buffer.from(bytes).toString()) as unknown[]
  }
}

/**
 * The machine of one node. The disk, logs and events outlive a process; each start replaces the other fields.
 */
export class Host {
  readonly id: NodeId
  disk: SimulatedFileSystem
  /** The machine whose WAL is on the disk. */
  owner: NodeId
  readonly logs: { level: keyof Logger; message: string; fields: Readonly<Record<string, unknown>> }[] = []
  readonly events: NodeEvent[] = []
  /** The options of every later start on this host. */
  options: NodeOptions = {}
  /** The duration of each later file system call. */
  diskLatencyMs = 0.1
  clock!: VirtualClock
  storage!: WalStorage
  machine!: ListMachine
  transport!: MemTransport
  /** Delivers forged messages and requests. */
  handler!: ClusterTransportHandler
  /** The addresses that the node has passed to its transport. */
  peers = new Map<NodeId, string>()
  /** The revoked names that the node has passed to its transport. */
  revoked: readonly string[] = []
  /** The fingerprint of the last message that the node sent. */
  fingerprint = 0
  node!: TestNode
  isUp = false
  /** The error that stopped the node. It fails the test unless {@link NodeCluster.failure} has taken it. */
  fatal: Error | null = null

  constructor(id: NodeId, disk: SimulatedFileSystem) {
    this.id = id
    this.owner = id
    this.disk = disk
  }

  get logger(): Logger {
    const method = (level: keyof Logger) => (fields: Readonly<Record<string, unknown>>, message: string) => {
      this.logs.push({ level, message, fields })
    }
    return { info: method('info'), warn: method('warn'), error: method('error') }
  }

  /** The messages of warnings and errors, except those that any crash or partition causes. */
  get warnings(): string[] {
    return this.logs
      .filter(({ level }) => level === 'warn' || level === 'error')
      .map(({ message }) => message)
      .filter((message) => !/^(lost contact|no leader for)/.test(message))
  }

  get snapshotFiles(): string[] {
    return this.disk.paths().filter((path) => path.startsWith('/wal/snapshots/'))
  }

  eventsOf<Type extends NodeEvent['type']>(type: Type): Extract<NodeEvent, { type: Type }>[] {
    return this.events.filter((event): event is Extract<NodeEvent, { type: Type }> => event.type === type)
  }
}

/**
 * Defines a test that runs on virtual time. Time advances whenever `body` waits, so it must not wait for real
 * timers or I/O.
 *
 * @example
 * ```ts
 * clusterTest('applies a command', async (cluster) => {
 *   await cluster.bootstrap(3)
 *   await cluster.node(2).propose('a')
 *   expect(await cluster.converged()).toEqual(['a'])
 * })
 * ```
 */
export function clusterTest(title: string, body: (cluster: NodeCluster) => Promise<void>): void {
  test(title, () => new NodeCluster().run(body))
}

/**
 * Like {@link clusterTest}, but the nodes are started with `id` and `bootstrap`. Use it only for behavior of
 * that mode.
 */
export function numericIdTest(title: string, body: (cluster: NodeCluster) => Promise<void>): void {
  test(`with numeric ids, ${title}`, () => new NodeCluster(1, 'numeric').run(body))
}

export class NodeCluster {
  readonly time = new VirtualTime()
  readonly network = new MemNetwork({
    schedule: (deliver) => this.time.scheduler.after(1000 * this.latencyMs, deliver),
  })
  /** The one-way delay of the network. */
  latencyMs = 1
  /**
   * The hosts that `members` lists, from 1 upward. Other nodes join through them. With numeric ids,
   * `bootstrap` lists them, and other nodes wait to be added.
   */
  initialMembers: readonly NodeId[] = []
  /** The options of every later start. */
  options: NodeOptions = {}
  /** Sees each message as it is sent, and returns false to drop it. */
  filter: (message: TransportMessage) => boolean = () => true
  /** Replaces the sending of a request. `send` performs it. */
  intercept: (
    request: RpcRequest & { readonly from: NodeId; readonly to: NodeId },
    send: () => Promise<Uint8Array>,
  ) => Promise<Uint8Array> = (_, send) => send()

  /** The limit that the transports declare. They do not enforce it. */
  maxMessageBytes: number | null = 2 ** 30
  /** The queue limit that the transports declare. They do not enforce it either. */
  maxQueueBytes = Infinity
  /** The size of the largest request so far, in bytes. */
  largestRequest = 0
  /** The signals of the requests that the transports report as in transit. */
  readonly inTransit = new Set<AbortSignal | undefined>()

  /** Answers the DNS query of the node on host `from`. */
  resolve = (name: string, _from: NodeId): Promise<readonly string[]> =>
    Promise.resolve(this.network.resolve(name))

  /** Delays or fails a discovery. */
  discover = (send: () => Promise<Uint8Array>): Promise<Uint8Array> => send()

  readonly #hosts = new Map<NodeId, Host>()
  readonly #conditions = new Set<() => boolean>()
  readonly #random: () => number
  readonly #mode: 'named' | 'numeric'

  constructor(seed = 1, mode: 'named' | 'numeric' = 'named') {
    this.#mode = mode
    this.#random = seededRandom(seed)
  }

  /** Advances time until `body` settles, then fails if a node has stopped unexpectedly. */
  async run(body: (cluster: NodeCluster) => Promise<void>, limitMs = 600_000): Promise<void> {
    const state = { isDone: false }
    const done = body(this).finally(() => (state.isDone = true))
    done.catch(() => {})
    const isDue = (): boolean => state.isDone || [...this.#conditions].some((check) => check())
    while (!state.isDone)
      if (!(await this.time.runUntil(isDue, limitMs - this.time.now)))
        throw new Error(`The test is still waiting after ${limitMs} ms of virtual time`)
    for (const { fatal } of this.#hosts.values()) if (fatal !== null) throw fatal
    await done
  }

  /**
   * Bootstraps a cluster of the nodes 1 to `size`, and returns node 1 once it is the leader and all nodes are
   * current.
   */
  async bootstrap(size: number, options: NodeOptions = {}): Promise<TestNode> {
    this.initialMembers = Array.from({ length: size }, (_, i) => i + 1)
    this.options = options
    await Promise.all(this.initialMembers.map((id) => this.start(id)))
    return this.elect(1)
  }

  /** Starts a process on the node's disk. A test that passes `name` also passes any `members` or `join`. */
  async start(id: NodeId, overrides: NodeOptions = {}): Promise<TestNode> {
    const host = this.host(id)
    const {
      machine = () => new ListMachine(),
      address = `host-${id}`,
      release = { RaftNode },
      ...options
    } = { ...this.options, ...host.options, ...overrides }
    const isNamed = this.#mode === 'named' || options.name !== undefined
    host.clock = this.time.createClock()
    host.transport = new MemTransport(this.network, isNamed ? { address } : {})
    host.peers = new Map()
    host.revoked = []
    host.machine = machine(host)
    host.storage = await this.openStorage(id)
    host.node = await release.RaftNode.start({
      ...(options.name === undefined && this.#identityOptions(host)),
      stateMachine: exposeCalls(host.machine),
      storage: host.storage,
      transport: this.#connect(host),
      clock: host.clock,
      random: this.#random,
      logger: host.logger,
      electionTimeoutMs: 150,
      heartbeatIntervalMs: 50,
      timeoutMs: 5000,
      ...options,
      raft: { invariants, ...options.raft },
    }).catch(async (error: unknown) => {
      await host.storage.close()
      throw error
    })
    host.isUp = true
    for (const type of recordedEvents) host.node.on(type, (event) => host.events.push(event))
    host.node.on('fatal', ({ error }) => Object.assign(host, { fatal: error, isUp: false }))
    return host.node
  }

  /** Bootstraps a cluster of node 1 that other nodes can join. */
  async bootstrapFirst(options: NodeOptions = {}): Promise<TestNode> {
    const node = await this.bootstrap(1, options)
    return this.#mode === 'numeric' ? node : this.#restartWithPeer(1, {})
  }

  /** Starts a named node alone, and then again with a peer, so that other nodes can join it. */
  async found(id: NodeId, overrides: NodeOptions): Promise<TestNode> {
    await this.start(id, overrides)
    return this.#restartWithPeer(id, overrides)
  }

  /** The node keeps `join` at later starts. */
  async #restartWithPeer(id: NodeId, overrides: NodeOptions): Promise<TestNode> {
    await this.stop(id)
    const host = this.host(id)
    host.options = { ...host.options, join: ['future-member'] }
    const node = await this.start(id, overrides)
    await node.barrier()
    return node
  }

  /**
   * Starts a new node, and waits until it is current and has the role. For a voter, `voterCount` is raised by
   * one.
   */
  async join(id: NodeId, role: 'voter' | 'learner' = 'voter'): Promise<TestNode> {
    const leader = await this.leader()
    if (this.#mode === 'numeric') {
      await this.start(id)
      await leader.changeMembership({ add: id, as: role })
    } else {
      this.host(id).options = { role, join: this.ids.map((other) => `host-${other}`) }
      const voterCount = leader.status().confState.voters.length + 1
      const node = await this.start(id)
      if (role === 'voter') {
        await leader.changeMembership(
          this.options.autopilot === false ? { promote: node.id } : { voterCount },
        )
        await this.until(() => node.status().confState.voters.includes(node.id))
      }
      await this.until(() => node.health() === 'ready')
    }
    await this.node(id).barrier()
    return this.node(id)
  }

  /** Stops a node without a leadership transfer, and closes its storage. */
  async stop(id: NodeId): Promise<void> {
    const host = this.host(id)
    host.isUp = false
    await host.node.stop({ transfer: false, timeoutMs: 0 })
    await host.storage.close()
  }

  /** Cuts the power of a node's machine. Its pending promises may never settle. */
  crash(id: NodeId, givesHint = false): void {
    const host = this.host(id)
    host.isUp = false
    host.clock.crash()
    host.disk.powerLoss()
    // After a power loss, no kernel closes the connections.
    const silence = givesHint ? null : vi.spyOn(this.network, 'transports').mockReturnValue([])
    void host.transport.stop()
    silence?.mockRestore()
  }

  /** Crashes a node and erases its disk. */
  wipe(id: NodeId): void {
    this.crash(id)
    this.host(id).disk.wipe()
  }

  restart(id: NodeId, overrides: NodeOptions = {}): Promise<TestNode> {
    this.crash(id)
    return this.start(id, overrides)
  }

  /** Cuts all links between two groups of hosts or node ids, until `network.heal()`. */
  partition(left: readonly NodeId[], right: readonly NodeId[]): void {
    // A named node that is starting has only an address.
    const ends = (ids: readonly NodeId[]) => ids.flatMap((id) => [id, `host-${id}`])
    for (const a of ends(left)) {
      for (const b of ends(right)) {
        this.network.cut(a, b)
        this.network.cut(b, a)
      }
    }
  }

  host(id: NodeId): Host {
    const host = this.#hosts.get(id) ?? new Host(id, new SimulatedFileSystem({ random: this.#random }))
    this.#hosts.set(id, host)
    return host
  }

  node(id: NodeId): TestNode {
    return this.host(id).node
  }

  /** The running nodes that have not been removed. */
  get ids(): NodeId[] {
    const hosts = [...this.#hosts.values()]
    return hosts.filter(({ isUp, node }) => isUp && node.status().state !== 'removed').map(({ id }) => id)
  }

  /** Waits until the given nodes agree that one of them is the leader. */
  async leader(ids: readonly NodeId[] = this.ids): Promise<TestNode> {
    const find = (): NodeId | undefined =>
      ids.find((a) =>
        ids.every(
          (b) =>
            this.node(b).leader === this.node(a).name && this.node(b).status().leaderId === this.node(a).id,
        ),
      )
    await this.until(() => find() !== undefined)
    return this.node(find() as NodeId)
  }

  /** Makes a node the leader, and waits until all nodes are current. */
  async elect(id: NodeId): Promise<TestNode> {
    await (await this.leader()).transferLeadership(this.node(id).id)
    await Promise.all(this.ids.map((one) => this.node(one).barrier({ timeoutMs: 30_000 })))
    return this.node(id)
  }

  /** Returns the commands that the given nodes have applied. Fails if their linearizable reads differ. */
  async converged(ids: readonly NodeId[] = this.ids): Promise<unknown> {
    const reads = await Promise.all(ids.map((id) => this.node(id).read(null, { timeoutMs: 30_000 })))
    const distinct = new Set(reads.map((read) => JSON.stringify(read)))
    if (distinct.size !== 1) throw new Error(`The replicas differ: ${[...distinct].join(' and ')}`)
    return reads[0]
  }

  /** Waits until a node has stopped with a fatal error, and returns the error. */
  async failure(id: NodeId): Promise<Error> {
    const host = this.host(id)
    await this.until(() => host.fatal !== null)
    const error = host.fatal as Error
    host.fatal = null
    return error
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.scheduler.after(Math.round(1000 * ms), resolve))
  }

  /** Resolves right after the event that makes `condition` true. Rejects after `limitMs`. */
  until(condition: () => boolean, limitMs = 30_000): Promise<void> {
    const deadline = this.time.now + limitMs
    const timeout = new Error(`Still false after ${limitMs} ms: ${String(condition)}`)
    return new Promise((resolve, reject) => {
      const check = (): boolean => {
        if (condition()) resolve()
        else if (this.time.now >= deadline) reject(timeout)
        else return false
        return this.#conditions.delete(check)
      }
      this.#conditions.add(check)
    })
  }

  /** Opens the WAL on a node's disk. Its I/O runs on the node's current clock, so it ends with a crash. */
  openStorage(id: NodeId): Promise<WalStorage> {
    const host = this.host(id)
    const { clock, disk } = host
    const fileSystem: FileSystem = {
      call: (call, done) => clock.schedule(1000 * host.diskLatencyMs, () => disk.call(call, done)),
      callSync: (call) => disk.callSync(call),
      lock: (directory) => disk.lock(directory),
    }
    const options = {
      directory: '/wal',
      cluster: 'test',
      node: host.owner,
      segmentSize: 65_536,
      onWarning() {},
    }
    return WalStorage.open({ ...options, fileSystem, random: this.#random })
  }

  #identityOptions({ id, owner }: Host): NodeOptions {
    const voters = this.initialMembers
    if (this.#mode === 'numeric')
      return { id: owner, bootstrap: voters.includes(id) ? { voters } : undefined }
    const members = Object.fromEntries(voters.map((voter) => [`n${voter}`, `host-${voter}`]))
    return { name: `n${owner}`, members: voters.length > 0 ? members : undefined }
  }

  /** Returns a transport whose input waits while the process is blocked. */
  #connect(host: Host): ClusterTransport {
    const { id: from, clock, transport } = host
    const turn = (): Promise<void> => new Promise((resolve) => clock.dispatch(resolve))
    return {
      ...(this.maxMessageBytes === null ? {} : { maxMessageBytes: this.maxMessageBytes }),
      maxQueueBytes: this.maxQueueBytes,
      advertisedAddress: transport.advertisedAddress,
      discover: (...args) => this.discover(() => transport.discover(...args)),
      resolve: (address) => this.resolve(address, from),
      setRevoked: (names) => void (host.revoked = names),
      start(self, handler) {
        host.handler = handler
        return transport.start(self, {
          describe: (inviter) => handler.describe(inviter),
          receive: (message) => clock.dispatch(() => handler.receive(message)),
          unreachable: (peer) => clock.dispatch(() => handler.unreachable(peer)),
          exited: (peer) => clock.dispatch(() => handler.exited?.(peer)),
          snapshotSent: (peer, outcome) => clock.dispatch(() => handler.snapshotSent(peer, outcome)),
          handleRequest: (peer, bytes) => turn().then(() => handler.handleRequest(peer, bytes)),
        })
      },
      send: (messages) => {
        host.fingerprint = messages[0]?.fingerprint ?? host.fingerprint
        transport.send(messages.filter((message) => this.filter(message)))
      },
      request: async (to, bytes, signal) => {
        this.largestRequest = Math.max(this.largestRequest, bytes.length)
        const request = { ...decodeRequest(bytes).request, from, to }
        try {
          return await this.intercept(request, () => transport.request(to, bytes, signal))
        } finally {
          await turn()
        }
      },
      isInTransit: (_, signal) => this.inTransit.has(signal),
      setPeer: (id, address) => void host.peers.set(id, address),
      releasePeer: (id) => void host.peers.delete(id),
      stop: () => transport.stop(),
    }
  }
}

const recordedEvents = [
  'roleChanged',
  'electionStarted',
  'leaderElected',
  'snapshotTaken',
  'snapshotInstalled',
  'membershipChanged',
  'removed',
  'clusterMismatch',
  'stateMismatch',
  'fatal',
] as const
