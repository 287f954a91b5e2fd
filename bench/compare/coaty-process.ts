/** The RawNode of @coaty/consensus.raft, as a peer among the others: `coaty-process FOLDER [--strings]`. */

import {
  type CoatyRawNode,
  type CoatyReady,
  type CoatyStorage,
  loadCoaty,
  type Payload,
  succeed,
} from './coaty-library.ts'
import { Machine, newPayload } from './machine.ts'
import { type Group, type GroupLoad, serve } from './serve.ts'

interface Member {
  readonly raw: CoatyRawNode
  readonly storage: CoatyStorage
  readonly machine: Machine
  inbox: CoatyReady['messages'][number][]
  index: number
}

const [folder = '', ...flags] = process.argv.slice(2)
const hasStrings = flags.includes('--strings')
const coaty = loadCoaty(folder)

class CoatyGroup implements Group {
  readonly #load: GroupLoad
  readonly #members: readonly Member[]
  readonly #leader: Member
  #proposed = 0

  constructor(load: GroupLoad) {
    this.#load = load
    const voters = Array.from({ length: load.nodes }, (_, i) => String(i + 1))
    this.#members = voters.map((id) => memberOf(id, voters))
    this.#leader = this.#members[0] as Member
    succeed(this.#leader.raw.campaign())
    this.drain()
    if (this.#leader.raw.raft.lead !== '1') throw new Error('node 1 was not elected')
  }

  get committed(): number {
    return this.#leader.machine.applied
  }

  get machines(): readonly Machine[] {
    return this.#members.map(({ machine }) => machine)
  }

  run(entries: number): void {
    const goal = this.committed + entries
    while (this.committed < goal) {
      while (this.#proposed - this.committed < this.#load.outstanding) {
        succeed(this.#leader.raw.propose(payloadOf(this.#load.payloadBytes, this.#proposed)))
        this.#proposed++
      }
      this.#round()
    }
  }

  drain(): void {
    while (this.#members.some(({ raw }) => raw.hasReady())) this.#round()
  }

  /** One Ready for each node, and delivery. */
  #round(): void {
    for (const member of this.#members) if (member.raw.hasReady()) this.#handle(member, member.raw.ready())
    for (const member of this.#members) {
      const { inbox } = member
      if (inbox.length === 0) continue
      member.inbox = []
      for (const message of inbox) succeed(member.raw.step(message))
    }
  }

  #handle(member: Member, ready: CoatyReady): void {
    const { raw, storage, machine } = member
    if (!ready.hardState.isEmptyHardState()) succeed(storage.SetHardState(ready.hardState))
    succeed(storage.Append(ready.entries))
    for (const message of ready.messages) this.#members[Number(message.to) - 1]?.inbox.push(message)
    for (const { index, data } of ready.committedEntries) {
      member.index = index
      // An entry without data is the one that a leader begins its term with.
      if (data === null) continue
      if (typeof data === 'string') machine.take(Number.parseInt(data, 10), data.length)
      else machine.apply(data)
    }
    raw.advance(ready)
    this.#compact(member)
  }

  #compact({ storage, index }: Member): void {
    const [first, failure] = storage.FirstIndex()
    succeed(failure)
    if (index < first + this.#load.compactEvery) return
    succeed(storage.CreateSnapshot(index, null, null)[1])
    succeed(storage.Compact(index))
  }
}

function memberOf(id: string, voters: readonly string[]): Member {
  const storage = coaty.newStorage(voters)
  const raw = coaty.newRawNode({
    id,
    electionTick: 10,
    heartbeatTick: 1,
    storage,
    applied: 1,
    maxSizePerMsg: 2 ** 20,
    maxInflightMsgs: 256,
    checkQuorum: true,
    preVote: true,
  })
  return { raw, storage, machine: new Machine(), inbox: [], index: 1 }
}

function payloadOf(size: number, sequence: number): Payload {
  return hasStrings ? String(sequence).padEnd(size) : newPayload(size, sequence)
}

await serve({
  peer: 'coaty',
  version: coaty.version,
  group: (load) => new CoatyGroup(load),
  newPayload: payloadOf,
})
