/** The benchmark worker for @coaty/consensus.raft: `coaty-process INSTALL_FOLDER [--strings]`. */

import {
  type CoatyRawNode,
  type CoatyReady,
  type CoatyStorage,
  loadCoaty,
  type Payload,
  throwIfError,
} from './coaty-library.ts'
import { StateMachine, newPayload } from './state-machine.ts'
import type { Workload } from './protocol.ts'
import { type WorkerCluster, serve } from './serve.ts'

interface Member {
  readonly raw: CoatyRawNode
  readonly storage: CoatyStorage
  readonly machine: StateMachine
  inbox: CoatyReady['messages'][number][]
  index: number
}

const [folder = '', ...flags] = process.argv.slice(2)
const useStrings = flags.includes('--strings')
const coaty = loadCoaty(folder)

class CoatyCluster implements WorkerCluster {
  readonly #workload: Workload
  readonly #members: readonly Member[]
  readonly #leader: Member
  #proposed = 0

  constructor(workload: Workload) {
    this.#workload = workload
    const voters = Array.from({ length: workload.nodes }, (_, i) => String(i + 1))
    this.#members = voters.map((id) => createMember(id, voters))
    this.#leader = this.#members[0] as Member
    throwIfError(this.#leader.raw.campaign())
    this.drain()
    if (this.#leader.raw.raft.lead !== '1') throw new Error('node 1 was not elected')
  }

  get committed(): number {
    return this.#leader.machine.applied
  }

  get machines(): readonly StateMachine[] {
    return this.#members.map(({ machine }) => machine)
  }

  run(entries: number): void {
    const goal = this.committed + entries
    while (this.committed < goal) {
      while (this.#proposed - this.committed < this.#workload.inFlight) {
        throwIfError(this.#leader.raw.propose(createPayload(this.#workload.payloadBytes, this.#proposed)))
        this.#proposed++
      }
      this.#round()
    }
  }

  drain(): void {
    while (this.#members.some(({ raw }) => raw.hasReady())) this.#round()
  }

  /** Handles one Ready per node, then delivers the messages. */
  #round(): void {
    for (const member of this.#members)
      if (member.raw.hasReady()) this.#handleReady(member, member.raw.ready())
    for (const member of this.#members) {
      const { inbox } = member
      if (inbox.length === 0) continue
      member.inbox = []
      for (const message of inbox) throwIfError(member.raw.step(message))
    }
  }

  #handleReady(member: Member, ready: CoatyReady): void {
    const { raw, storage, machine } = member
    if (!ready.hardState.isEmptyHardState()) throwIfError(storage.SetHardState(ready.hardState))
    throwIfError(storage.Append(ready.entries))
    for (const message of ready.messages) this.#members[Number(message.to) - 1]?.inbox.push(message)
    for (const { index, data } of ready.committedEntries) {
      member.index = index
      // Skip the leader's no-op entry.
      if (data === null) continue
      if (typeof data === 'string') machine.record(Number.parseInt(data, 10), data.length)
      else machine.apply(data)
    }
    raw.advance(ready)
    this.#compact(member)
  }

  #compact({ storage, index }: Member): void {
    const [first, failure] = storage.FirstIndex()
    throwIfError(failure)
    if (index < first + this.#workload.compactEvery) return
    throwIfError(storage.CreateSnapshot(index, null, null)[1])
    throwIfError(storage.Compact(index))
  }
}

function createMember(id: string, voters: readonly string[]): Member {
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
  return { raw, storage, machine: new StateMachine(), inbox: [], index: 1 }
}

function createPayload(size: number, sequence: number): Payload {
  return useStrings ? String(sequence).padEnd(size) : newPayload(size, sequence)
}

await serve({
  version: coaty.version,
  createCluster: (workload) => new CoatyCluster(workload),
  newPayload: createPayload,
})
