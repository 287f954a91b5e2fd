/**
 * Runs a scenario with one task per node, on real timers. `RaftNode` runs the Ready loop that node.ts shows.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
import { bytesCodec, RaftNode } from 'quorate-raft/cluster'
import { WalStorage } from 'quorate-raft/wal'
import { type Command, encodeCommand, formatCommand } from './command.ts'
import { ExpectationError } from './expect.ts'
import { type ApplyResult, KvStore } from './kv-store.ts'
import type { Write } from './output/text.ts'

export interface Member {
  readonly node: RaftNode<Uint8Array, ApplyResult>
  readonly store: KvStore
}

const electionTimeoutMs = 500
const timeoutMs = 20_000

/** The cluster and the common steps of a scenario in real time. */
export class RealTimeContext {
  readonly members: Member[] = []
  readonly network = new MemNetwork()
  readonly #write: Write

  constructor(write: Write) {
    this.#write = write
  }

  narrate(text: string): void {
    this.#write(`${performance.now().toFixed(0).padStart(6)} ms  ${text}`)
  }

  others(excluded: Member): Member[] {
    return this.members.filter((member) => member !== excluded)
  }

  /** Waits until one of the members is the leader, and returns it. */
  async elect(candidates: readonly Member[] = this.members): Promise<Member> {
    const find = () => candidates.find(({ node }) => node.status().role === 'leader')
    const leader = await this.waitFor('a leader is elected', find)
    this.narrate(`node ${leader.node.id} is the leader of term ${leader.node.status().term} (§5.2)`)
    return leader
  }

  /** Sends a command to a member, and returns the value that it has stored. */
  async write({ node }: Member, command: Command): Promise<string | null> {
    const { value, error } = (await node.propose(encodeCommand(command))).result
    if (error !== undefined) throw new ExpectationError(error)
    this.narrate(
      `a client has sent "${formatCommand(command)}" to node ${node.id}, and it is committed (§5.3)`,
    )
    return value
  }

  check(description: string, isTrue: boolean): void {
    if (!isTrue) throw new ExpectationError(description)
  }

  /**
   * Checks that every node has these values once it has applied all committed entries. `null` stands for a
   * missing key.
   */
  async checkValues(expected: Readonly<Record<string, string | null>>): Promise<void> {
    const format = (get: (key: string) => string | null | undefined): string =>
      Object.keys(expected)
        .map((key) => `${key}=${get(key) ?? '(none)'}`)
        .join(' ')
    for (const { node, store } of this.members) {
      await node.barrier()
      const [actual, wanted] = [format((key) => store.get(key)), format((key) => expected[key])]
      this.check(`node ${node.id} has ${wanted}, not ${actual}`, actual === wanted)
      this.narrate(`node ${node.id} has ${actual}`)
    }
  }

  /** Polls `get` until it returns a truthy value. @throws ExpectationError on timeout */
  async waitFor<T>(description: string, get: () => T | false | undefined): Promise<T> {
    const deadline = performance.now() + timeoutMs
    while (performance.now() < deadline) {
      const value = get()
      if (value !== false && value !== undefined) return value
      await sleep(10)
    }
    throw new ExpectationError(`${description} (timed out after ${timeoutMs} ms)`)
  }
}

/**
 * @param directory - Holds the log of each node. Without it, the logs are in memory.
 * @throws ExpectationError if a check fails
 */
export async function runInRealTime(
  script: (demo: RealTimeContext) => Promise<void>,
  count: number,
  directory: string | undefined,
  write: Write,
): Promise<void> {
  const ids = Array.from({ length: count }, (_, i) => i + 1)
  const demo = new RealTimeContext(write)

  const start = async (id: number): Promise<Member> => {
    // The name of the cluster keeps a run with another size from opening this log.
    const options = { directory: join(directory ?? '', `node-${id}`), cluster: `demo-of-${count}`, node: id }
    const wal = directory === undefined ? null : await WalStorage.open({ ...options, segmentSize: 65_536 })
    const store = new KvStore()
    const node = await RaftNode.start({
      id,
      bootstrap: { voters: ids },
      storage: wal ?? new MemStorage(),
      transport: new MemTransport(demo.network),
      stateMachine: store,
      codecs: { command: bytesCodec },
      electionTimeoutMs,
      timeoutMs,
      // The scenarios disconnect nodes on purpose, and describe what follows.
      logger: false,
      onStopped: () => wal?.close(),
    })
    demo.narrate(`node ${id} starts, and its log ends at index ${node.status().lastIndex}`)
    return { node, store }
  }

  const starts = await Promise.allSettled(ids.map(start))
  demo.members.push(...starts.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : [])))
  try {
    for (const result of starts) if (result.status === 'rejected') throw result.reason
    await script(demo)
  } finally {
    await Promise.all(demo.members.map(({ node }) => node.stop({ transfer: false })))
  }
}
