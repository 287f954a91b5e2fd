import type { StateMachine } from 'quorate-raft/cluster'
import type { State } from './protocol.ts'

const neverNotified = new Int32Array(new SharedArrayBuffer(4))

export type Command = Uint8Array | { readonly type: 'set'; readonly key: string; readonly value: string }

/** Counts and hashes the commands, like go/state_machine.go. Of an object, it counts the value. */
export class CountingMachine implements StateMachine<Command, void, null, number>, State {
  commands = 0
  bytes = 0
  hash = 0
  readonly #applyMs: number

  /** @param applyMs - the time for which each command blocks the event loop */
  constructor(applyMs = 0) {
    this.#applyMs = applyMs
  }

  apply(command: Command): void {
    const isBytes = command instanceof Uint8Array
    const first = isBytes
      ? (command[0] as number) * 256 + (command[1] as number)
      : command.value.charCodeAt(0)
    this.commands++
    this.bytes += isBytes ? command.length : command.value.length
    this.hash = (this.hash * 31 + first) >>> 0
    // Unlike a busy loop, this leaves the shared cores to the other nodes.
    if (this.#applyMs > 0) Atomics.wait(neverNotified, 0, 0, this.#applyMs)
  }

  query(): number {
    return this.commands
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify(this))
  }

  restore(snapshot: Uint8Array): void {
    Object.assign(this, JSON.parse(Buffer.from(snapshot).toString()))
  }
}
