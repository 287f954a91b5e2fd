import type { StateMachine } from 'quorate'
import type { State } from './protocol.ts'

/** Counts and hashes the commands, like go/state_machine.go. */
export class CountingMachine implements StateMachine<Uint8Array, void, null, number>, State {
  commands = 0
  bytes = 0
  hash = 0

  apply(command: Uint8Array): void {
    this.commands++
    this.bytes += command.length
    this.hash = (this.hash * 31 + (command[0] as number) * 256 + (command[1] as number)) >>> 0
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
