/** The Ready loop of a node with `asyncStorageWrites: true`. */

import type { MsgStorageAppend, MsgStorageApply, RawNode, Storage, Transport } from 'quorate-raft'

interface Machine {
  apply(command: Uint8Array): void
  restore(snapshot: Uint8Array): void
}

/** Call `takeReady` after each input and after each item of a queue, because responses produce more work. */
export class WriteQueues {
  /** Process these in order with `doAppend`. */
  readonly appends: MsgStorageAppend[] = []
  /** Process these in order with `doApply`. */
  readonly applies: MsgStorageApply[] = []
  readonly #raw: RawNode
  readonly #storage: Storage
  readonly #transport: Pick<Transport, 'send'>
  readonly #machine: Machine
  #snapshotIndex = 0

  constructor(raw: RawNode, storage: Storage, transport: Pick<Transport, 'send'>, machine: Machine) {
    this.#raw = raw
    this.#storage = storage
    this.#transport = transport
    this.#machine = machine
  }

  takeReady(): void {
    while (this.#raw.hasReady()) {
      const ready = this.#raw.ready()
      this.#transport.send(ready.messages)
      if (ready.storageAppend !== null) this.appends.push(ready.storageAppend)
      if (ready.storageApply !== null) this.applies.push(ready.storageApply)
    }
  }

  /** `doApply` is synchronous, so no item is in progress after this call. Await `compact` there. */
  doAppend(work: MsgStorageAppend): void {
    // Sync if `work.mustSync`. With a WalStorage, this line is `await storage.write(work)`.
    this.#storage.append(work)
    if (work.snapshot !== null) {
      this.#machine.restore(work.snapshot.data)
      this.#snapshotIndex = work.snapshot.index
    }
    for (const response of work.responses) {
      if (response.type === 'MsgStorageAppendResp' || response.to === this.#raw.id) this.#raw.step(response)
      else this.#transport.send([response])
    }
  }

  doApply(work: MsgStorageApply): void {
    for (const entry of work.entries) {
      if (entry.index <= this.#snapshotIndex) continue // Covered by a snapshot.
      if (entry.type !== 'EntryNormal') this.#raw.applyConfChange(entry)
      else if (entry.data !== null) this.#machine.apply(entry.data)
    }
    for (const response of work.responses) this.#raw.step(response)
  }
}
