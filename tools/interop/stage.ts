/** What a story plays on: a cluster of nodes on quorate and on one other implementation, and a folder for their disks. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type NodeId, seededRandom } from 'quorate'
import { ForeignMember } from './foreign-member.ts'
import type { AddressBook } from './framed-transport.ts'
import { Group } from './group.ts'
import { QuorateMember } from './quorate-member.ts'
import type { Implementation } from './toolchains.ts'
import { Witness } from './witness.ts'

/** The first voters: two on quorate, and one on something else. */
export const firstVoters: readonly NodeId[] = [1, 2, 3]

export class Stage {
  readonly group: Group
  readonly witness: Witness
  readonly random: () => number
  /** What the others run on, for people. */
  readonly other: string
  readonly #implementation: Implementation
  readonly #directory: string = mkdtempSync(join(tmpdir(), 'quorate-interop-'))
  readonly #book: AddressBook = new Map()
  readonly #seed: number
  readonly #log: (line: string) => void

  /** @param log - is told every message of a node on quorate, and whatever a node says of itself */
  constructor(implementation: Implementation, seed: number, log: (line: string) => void) {
    this.#implementation = implementation
    this.#seed = seed
    this.#log = log
    this.other = implementation.name
    this.random = seededRandom(seed)
    this.group = new Group()
    this.witness = new Witness((id) => this.group.members.get(id)?.isForeign ?? false, log)
    for (const id of firstVoters) this.recruit(id === 3)
  }

  /** A new node, which was never started: its id is the next one. */
  recruit(isForeign: boolean): NodeId {
    const id = this.group.members.size + 1
    const { name, dialect, program, otherArgs } = this.#implementation
    const shared = { directory: this.#directory, book: this.#book, voters: firstVoters, log: this.#log }
    // Those of even number write in another way than the first, where there is one.
    const args = id % 2 === 0 ? otherArgs : []
    const random = seededRandom(this.#seed * 1000 + id)
    const member = isForeign
      ? new ForeignMember(id, { ...shared, kind: name, program, args })
      : new QuorateMember(id, { ...shared, dialect, tap: this.witness.see }, random)
    this.group.members.set(id, member)
    return id
  }

  /** A number from `lo` up to, not including, `hi`. */
  number(lo: number, hi: number): number {
    return lo + Math.floor(this.random() * (hi - lo))
  }

  /** One of them. */
  pick<T>(list: readonly T[]): T {
    return list[this.number(0, list.length)] as T
  }

  /** Some text of `length` characters, not all of them of one byte. */
  text(length: number): string {
    return Array.from({ length }, () => this.pick(letters)).join('')
  }

  async close(): Promise<void> {
    await this.group.stop()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

const letters = ['a', 'b', 'c', '0', '1', ' ', '"', '\\', 'é', '→', '𝛼']
