/** The resources of one run: a mixed cluster, its temporary data directory, a message monitor and a seeded random source. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type NodeId, seededRandom } from 'quorate'
import { ForeignMember } from './foreign-member.ts'
import type { AddressBook } from './framed-transport.ts'
import { Cluster } from './cluster.ts'
import { QuorateMember } from './quorate-member.ts'
import type { Implementation } from './toolchains.ts'
import { MessageMonitor } from './message-monitor.ts'

/** Nodes 1 and 2 run quorate; node 3 runs the other implementation. */
export const initialVoters: readonly NodeId[] = [1, 2, 3]

export class Harness {
  readonly cluster: Cluster
  readonly monitor: MessageMonitor
  readonly random: () => number
  /** Display name of the other implementation. */
  readonly foreignName: string
  readonly #implementation: Implementation
  readonly #directory: string = mkdtempSync(join(tmpdir(), 'quorate-interop-'))
  readonly #addresses: AddressBook = new Map()
  readonly #seed: number
  readonly #log: (line: string) => void

  /** @param log - receives node logs and one line per message that a quorate node sends or receives */
  constructor(implementation: Implementation, seed: number, log: (line: string) => void) {
    this.#implementation = implementation
    this.#seed = seed
    this.#log = log
    this.foreignName = implementation.name
    this.random = seededRandom(seed)
    this.cluster = new Cluster()
    this.monitor = new MessageMonitor((id) => this.cluster.members.get(id)?.isForeign ?? false, log)
    for (const id of initialVoters) this.createMember(id === 3)
  }

  /** Creates a stopped member with the next unused id. */
  createMember(isForeign: boolean): NodeId {
    const id = this.cluster.members.size + 1
    const { name, dialect, program, asyncArgs } = this.#implementation
    const shared = {
      directory: this.#directory,
      addresses: this.#addresses,
      voters: initialVoters,
      log: this.#log,
    }
    // Alternate by id to cover both storage modes.
    const args = id % 2 === 0 ? asyncArgs : []
    const random = seededRandom(this.#seed * 1000 + id)
    const member = isForeign
      ? new ForeignMember(id, { ...shared, implementation: name, program, args })
      : new QuorateMember(id, { ...shared, dialect, tap: this.monitor.record }, random)
    this.cluster.members.set(id, member)
    return id
  }

  /** Returns a random integer in [lo, hi). */
  randomInt(lo: number, hi: number): number {
    return lo + Math.floor(this.random() * (hi - lo))
  }

  pick<T>(list: readonly T[]): T {
    return list[this.randomInt(0, list.length)] as T
  }

  /** Returns random text that includes multi-byte characters and characters that JSON escapes. */
  randomText(length: number): string {
    return Array.from({ length }, () => this.pick(alphabet)).join('')
  }

  async close(): Promise<void> {
    await this.cluster.stop()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

const alphabet = ['a', 'b', 'c', '0', '1', ' ', '"', '\\', 'é', '→', '𝛼']
