import { type ApplyContext, CommandRejectedError, type StateMachine } from 'quorate'

export interface Lock {
  readonly name: string
  readonly owner: string
  /** The fencing token: the revision of the grant, so a later grant always has a higher one. */
  readonly token: number
  /** In the cluster's elapsed time, in milliseconds. No wall clock affects it. */
  readonly expiresAt: number
}

export type Command =
  | { readonly type: 'acquire'; readonly name: string; readonly owner: string; readonly ttlMs: number }
  | { readonly type: 'renew'; readonly name: string; readonly token: number; readonly ttlMs: number }
  | { readonly type: 'release'; readonly name: string; readonly token: number }
  | { readonly type: 'expire' }

/** One lock by name, or the locks that have expired by a time. */
export type Query = { readonly name: string } | { readonly expiredBy: number }

/** With `held`, the details tell the caller how long to wait. */
export type Rejection = CommandRejectedError<'held' | 'not-holder', { owner: string; remainingMs: number }>

/** Every command returns the locks that it has changed. Time comes only from the log, so all replicas agree on expiry. */
export class LockTable implements StateMachine<Command, Lock[], Query, Lock[]> {
  #locks = new Map<string, Lock>()

  apply(command: Command, { revision, elapsed }: ApplyContext): Lock[] {
    if (command.type === 'expire') return this.#delete(this.query({ expiredBy: elapsed }))
    const { name } = command
    const stored = this.#locks.get(name)
    const held = stored !== undefined && stored.expiresAt > elapsed ? stored : undefined
    if (command.type === 'acquire') {
      const { owner, ttlMs } = command
      if (held !== undefined && held.owner !== owner)
        throw new CommandRejectedError('held', {
          message: `Lock ${name} is held by ${held.owner}`,
          details: { owner: held.owner, remainingMs: held.expiresAt - elapsed },
        }) satisfies Rejection
      // The holder keeps its token, so that a client can retry after losing a response.
      return this.#store({ name, owner, token: held?.token ?? revision, expiresAt: elapsed + ttlMs })
    }
    if (held?.token !== command.token)
      throw new CommandRejectedError('not-holder', {
        message: `Token ${command.token} does not hold lock ${name}`,
      }) satisfies Rejection
    if (command.type === 'release') return this.#delete([held])
    return this.#store({ ...held, expiresAt: elapsed + command.ttlMs })
  }

  query(query: Query): Lock[] {
    if ('expiredBy' in query)
      return [...this.#locks.values()].filter((lock) => lock.expiresAt <= query.expiredBy)
    const lock = this.#locks.get(query.name)
    return lock === undefined ? [] : [lock]
  }

  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify([...this.#locks]))
  }

  restore(snapshot: Uint8Array): void {
    this.#locks = new Map(JSON.parse(new TextDecoder().decode(snapshot)) as [string, Lock][])
  }

  /** A retry never shortens the lock, because its holder may rely on the earlier response. */
  #store(lock: Lock): Lock[] {
    const previous = this.#locks.get(lock.name)
    const latest = previous !== undefined && previous.expiresAt > lock.expiresAt ? previous : lock
    this.#locks.set(lock.name, latest)
    return [latest]
  }

  #delete(locks: Lock[]): Lock[] {
    for (const { name } of locks) this.#locks.delete(name)
    return locks
  }
}
