/** The lock requests of one process on virtual time, with a lock table whose behavior a test defines. */

import { RefusedError } from 'quorate-raft/cluster'
import { stopBudget } from '../../../../src/common/time/stop-budget.ts'
import { StopHooks } from '../../../../src/common/work/stop-hooks.ts'
import { AbortedRequests } from '../../../../src/machines/built-in/locks/aborted-requests.ts'
import type { HeldLock } from '../../../../src/machines/built-in/locks/lease.ts'
import { RequestOrder } from '../../../../src/machines/built-in/locks/request-order.ts'
import { acquire, type RequestOptions } from '../../../../src/machines/built-in/locks/request.ts'
import { VirtualTime } from '../../../../tools/sim/common/env/virtual-clock.ts'

interface Request {
  /** The lock, `null` or the error, once the request has ended. */
  outcome?: unknown
  endedAt?: number
}

/** The lease is 1,000 ms by default. The requests have the ids `a`, `b` and so on. */
export class ScriptedLocks {
  /** The commands, such as `250 claim a high`: the time, the method, the request and the priority. */
  readonly commands: string[] = []
  /** These two receive the number of earlier calls. By default, the lock is taken. */
  onClaim: (earlier: number) => Promise<number | null> = () => this.respond(null)
  onRelease: (earlier: number) => Promise<unknown> = () => this.respond(null)
  readonly #time = new VirtualTime()
  readonly #clock = this.#time.createClock()
  readonly #stopHooks = new StopHooks({ clock: this.#clock }, { isServing: true, departure: null })
  readonly #aborted = new AbortedRequests()
  readonly #eventListeners = new Map<string, (event: string | null) => void>()
  readonly #stopListeners = new Set<(error: Error) => void>()
  #stopHookCount = 0
  #requestCount = 0

  /** The listeners for events and for the stop of the node that have not been removed. */
  get listenerCount(): number {
    return this.#eventListeners.size + this.#stopListeners.size + this.#stopHookCount
  }

  request(options: Partial<RequestOptions> = {}): Request {
    const request: Request = {}
    const end = (outcome: unknown) => Object.assign(request, { outcome, endedAt: this.#now })
    const defaults = { mode: 'exclusive', ttlMs: 1000, wait: true, signal: undefined } as const
    acquire(this.#parts(), 'lock', { ...defaults, ...options }).then(end, end)
    return request
  }

  /** Returns the order through which the methods of `locks()` make their requests. */
  createOrder(): RequestOrder {
    return new RequestOrder(this.#parts(), 'lock', () => {})
  }

  /** Requests the lock, and runs until the table has granted it with the token 7. */
  async hold(options: Partial<RequestOptions> = {}): Promise<HeldLock> {
    this.onClaim = () => this.respond(7)
    const request = this.request(options)
    await this.run(20)
    return request.outcome as HeldLock
  }

  run(ms: number): Promise<void> {
    return this.#time.run(ms)
  }

  /** Delivers an event to the request `a`. `null` means that events may have been missed. */
  emit(event: string | null): void {
    this.#eventListeners.get('a')?.(event)
  }

  /** Returns a signal that is aborted after `ms`, with the reason `'aborted'`. */
  abortAfter(ms: number): AbortSignal {
    const controller = new AbortController()
    this.#clock.setTimer(ms, () => controller.abort('aborted'))
    return controller.signal
  }

  /** Begins a graceful stop, and returns the time at which the requests let the stop continue. */
  async stopGracefully(): Promise<number> {
    await this.#time.settle(this.#stopHooks.run(stopBudget(this.#clock, 30_000)))
    return this.#now
  }

  /** Stops the node without warning. */
  crash(): void {
    for (const listener of this.#stopListeners) listener(new RefusedError('stopped', 'The node has failed'))
  }

  /** Resolves with `outcome` after `ms`, or rejects if `outcome` is an error. */
  async respond<T>(outcome: T | Error, ms = 10): Promise<T> {
    await new Promise<void>((resolve) => this.#clock.setTimer(ms, resolve))
    if (outcome instanceof Error) throw outcome
    return outcome
  }

  get #now(): number {
    return Math.round(this.#time.now)
  }

  /** Records a command, and returns the number of earlier calls of its method. */
  #record(method: string, id: string, priority: string): number {
    const earlier = this.commands.filter((command) => command.includes(method)).length
    this.commands.push(`${this.#now} ${method} ${id} ${priority}`)
    return earlier
  }

  #parts(): Parameters<typeof acquire>[0] {
    const machine = {
      with: ({ priority }: { priority: string }) => ({
        claim: (_: string, id: string) => this.onClaim(this.#record('claim', id, priority)),
        release: (_: string, id: string) => this.onRelease(this.#record('release', id, priority)),
        renew: (_: string, id: string) => {
          this.#record('renew', id, priority)
          return this.respond(true)
        },
      }),
    }

    const events = {
      add: (listener: (event: string | null) => void) => {
        const id = 'abcdef'.charAt(this.#requestCount++)
        this.#eventListeners.set(id, listener)
        return id
      },
      delete: (id: string) => this.#eventListeners.delete(id),
    }

    const context = {
      name: 'member',
      clock: this.#clock,
      log() {},
      onSplit: () => () => {},
      onStop: (listener: (error: Error) => void) => {
        this.#stopListeners.add(listener)
        return () => this.#stopListeners.delete(listener)
      },
      beforeStop: (hook: () => unknown) => {
        const remove = this.#stopHooks.add(hook)
        this.#stopHookCount++
        return () => {
          remove()
          this.#stopHookCount--
        }
      },
    }

    return { machine, events, aborted: this.#aborted, context } as never
  }
}
