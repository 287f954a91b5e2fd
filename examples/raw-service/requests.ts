import { randomUUID } from 'node:crypto'
import type { LogIndex } from 'quorate-raft'

const maxPending = 1024
const timeoutMs = 3000

/** A failed request, with its HTTP status. Only after a 504 can it have had an effect. */
export class RequestError extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** What a command returns to its caller. */
export type Result = string | undefined
export type Outcome = Result | RequestError

/** The requests of this process that are waiting for Raft. */
export class Requests {
  readonly #pending = new Map<string, { readIndex: LogIndex; finish(outcome: Outcome): void }>()

  /** Passes a new request ID to `submit`, and waits for the result of that request. */
  async run(submit: (id: string) => { dropped?: string | undefined }): Promise<Result> {
    if (this.#pending.size >= maxPending) throw new RequestError(503, 'Too many requests are in progress')
    // A counter would repeat after a restart, and an old entry would then acknowledge a new request.
    const id = randomUUID()
    const { dropped } = submit(id)
    if (dropped) throw new RequestError(503, `Not accepted: ${dropped}`)
    // Raft does not report a lost message. A second proposal could be applied in addition to the first.
    const timer = setTimeout(
      () => this.finish(id, new RequestError(504, 'The outcome is unknown')),
      timeoutMs,
    )
    const outcome = await new Promise<Outcome>((finish) => {
      this.#pending.set(id, { readIndex: Infinity, finish })
    })
    clearTimeout(timer)
    if (outcome instanceof RequestError) throw outcome
    return outcome
  }

  /** Ignores the requests of other processes, and those that have timed out. */
  finish(id: string, outcome?: Outcome): void {
    this.#pending.get(id)?.finish(outcome)
    this.#pending.delete(id)
  }

  confirmRead(id: string, index: LogIndex): void {
    const request = this.#pending.get(id)
    if (request !== undefined) request.readIndex = index
  }

  /**
   * A follower can receive the confirmation before the entries. Until it has applied them, its state is
   * stale.
   */
  finishReads(applied: LogIndex): void {
    for (const [id, { readIndex }] of this.#pending) if (readIndex <= applied) this.finish(id)
  }
}
