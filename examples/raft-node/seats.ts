import { type ApplyContext, CommandRejectedError, type StateMachine } from 'quorate-raft/cluster'

export type Command =
  | { type: 'hold'; seat: string; customer: string; ttlMs: number }
  | { type: 'buy'; seat: string; customer: string }

export type Booking =
  | { state: 'held'; customer: string; expiresAt: number }
  | { state: 'sold'; customer: string }

// The type arguments are the command, its result, the query and its result.
export class Seats implements StateMachine<Command, Booking, string, Booking | null> {
  bookings = new Map<string, Booking>()

  // `elapsed` is a time in milliseconds that is the same on every node. `Date.now()` is not.
  apply(command: Command, { elapsed }: ApplyContext): Booking {
    const { seat, customer } = command
    let current = this.bookings.get(seat)
    if (current?.state === 'held' && current.expiresAt <= elapsed) current = undefined

    // Reject a command before changing any state, because nothing is rolled back.
    if (command.type === 'hold' && current !== undefined) throw new CommandRejectedError('taken')
    if (command.type === 'buy' && current?.customer !== customer) throw new CommandRejectedError('not-held')

    const booking: Booking =
      command.type === 'hold'
        ? { state: 'held', customer, expiresAt: elapsed + command.ttlMs }
        : { state: 'sold', customer }
    this.bookings.set(seat, booking)
    return booking
  }

  query(seat: string): Booking | null {
    return structuredClone(this.bookings.get(seat) ?? null)
  }

  // Snapshots let a node discard its old log, and bring new nodes up to date.
  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify([...this.bookings]))
  }

  restore(snapshot: Uint8Array): void {
    this.bookings = new Map(JSON.parse(new TextDecoder().decode(snapshot)) as [string, Booking][])
  }
}
