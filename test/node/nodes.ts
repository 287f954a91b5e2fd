/** Members on real sockets and directories, which are stopped when the current test finishes. */

import type { TransportMessage } from 'quorate-raft'
import type { ClusterTransport, RaftNode, StateMachine } from 'quorate-raft/cluster'
import { openNode, type OpenNodeOptions } from 'quorate-raft/node'
import { onTestFinished } from 'vitest'
import type { FileSystem } from '../../src/storage/fs/file-system.ts'
import { nodeFileSystem } from '../../src/storage/fs/node-fs.ts'
import { freePorts } from '../../tools/support/ports.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { until } from '../support/recorder.ts'
import { onSecondStorage } from '../support/second-storage.ts'
import { generousTimeouts } from '../support/tcp-network.ts'

export type Node = RaftNode<number, number, null, number>
export type Options = OpenNodeOptions<number, number, null, number>

export const secret = 'correct horse battery staple'

/** Real files that are never synced. On a busy machine, a sync can take so long that no election succeeds. */
export const unsyncedFileSystem: FileSystem = {
  ...nodeFileSystem,
  call(call, done) {
    if (call.op === 'sync' || call.op === 'syncDirectory') setImmediate(done, null, undefined)
    else
      nodeFileSystem.call(
        call.op === 'open' && call.mode === 'dsync' ? { ...call, mode: 'write' } : call,
        done,
      )
  },
}

export function counter(): StateMachine<number, number, null, number> {
  let total = 0
  return {
    apply: (amount) => (total += amount),
    query: () => total,
    snapshot: () => Buffer.from(String(total)),
    restore: (bytes) => void (total = Number(Buffer.from(bytes).toString())),
  }
}

export async function freeAddress(): Promise<string> {
  return `127.0.0.1:${(await freePorts(1))[0]}`
}

/** A member's configuration, which outlives its restarts. */
export class Member {
  readonly name: string
  readonly directory = temporaryDirectory()
  readonly address: string
  /** The messages logged at each level. */
  readonly logs = { info: [] as string[], warn: [] as string[], error: [] as string[] }
  #options: Partial<Options>

  private constructor(name: string, address: string, options: Partial<Options>) {
    this.name = name
    this.address = address
    this.#options = options
  }

  static async create(name: string, options: Partial<Options> = {}): Promise<Member> {
    return new Member(name, options.members?.[name] ?? options.listen ?? (await freeAddress()), options)
  }

  /** The warnings that came from the transport's handshake. */
  get handshakeWarnings(): string[] {
    return this.logs.warn.filter((message) => /handshake|dialed|itself|claims/.test(message))
  }

  async open(options: Partial<Options> = {}): Promise<Node> {
    const node = await openNode(
      onSecondStorage({ stateMachine: counter(), ...this.#allOptions(), ...options }),
    )
    onTestFinished(() => node.stop({ transfer: false }))
    return node
  }

  /** Creates a cluster alone, and restarts with a peer in `join`, so that other members can join. */
  async found(options: Partial<Options> = {}): Promise<Node> {
    await (await this.open(options)).stop()
    await this.listPeer()
    return this.open(options)
  }

  /** Puts the address of a future member in `join`, for all later starts. */
  async listPeer(): Promise<void> {
    this.#options = { ...this.#options, join: [await freeAddress()] }
  }

  #allOptions(): Partial<Options> & Pick<Options, 'name' | 'directory'> {
    const log = (level: keyof Member['logs']) => (_: unknown, message: string) => {
      // A busy machine can cause this warning in any test.
      if (!message.startsWith('the event loop was blocked')) this.logs[level].push(message)
    }
    return {
      name: this.name,
      directory: this.directory,
      listen: this.address,
      // A busy machine can cause an election at any time, so tests must not assume that a leader stays.
      heartbeatIntervalMs: 50,
      electionTimeoutMs: 500,
      timeoutMs: 30_000,
      logger: { info: log('info'), warn: log('warn'), error: log('error') },
      wal: { segmentSize: 65_536, fileSystem: unsyncedFileSystem },
      tcp: { ...generousTimeouts, backoff: { min: 10, max: 50 } },
      ...this.#options,
    }
  }
}

/** Makes a transport lose the incoming Raft messages that `drops` selects. */
export function interceptInput(
  transport: ClusterTransport,
  drops: (message: TransportMessage) => boolean,
): ClusterTransport {
  const start = transport.start.bind(transport)
  transport.start = (id, handler) =>
    start(id, { ...handler, receive: (message) => (drops(message) ? undefined : handler.receive(message)) })
  return transport
}

/** Creates the initial members `a`, `b` and `c`, and opens them one after another. */
export async function bootstrapCluster(options: Partial<Options> = {}) {
  const addresses = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
  const members: Member[] = []
  const nodes: Node[] = []
  for (const name of Object.keys(addresses)) {
    const member = await Member.create(name, { ...options, members: addresses, listen: undefined })
    members.push(member)
    nodes.push(await member.open())
  }
  await Promise.all(nodes.map((node) => node.barrier()))
  return { members: members as [Member, Member, Member], nodes: nodes as [Node, Node, Node] }
}

/** Waits until the node's membership is `expected`, in a form like `a:voter b:learner`. */
export async function untilMembers(node: Node, expected: string): Promise<void> {
  const actual = (): string =>
    node
      .members()
      .map(({ name, role }) => `${name}:${role}`)
      .sort()
      .join(' ')
  await until(() => actual() === expected, `the members ${expected}`)
}
