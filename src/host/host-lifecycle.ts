/** Starts the parts of a host, ticks them, and stops them in order. */

import { RefusedError, ShutdownTimeoutError } from '../node/api/errors.ts'
import { resolveStopOptions } from '../node/embedding.ts'
import { detached } from '../node/util/async-context.ts'
import { deferred, promiseTry, settlesWithin } from '../node/util/async.ts'
import type { AnyHostOptions } from './options.ts'
import type { HostParts } from './parts.ts'

type ResolvedStopOptions = ReturnType<typeof resolveStopOptions>

export class HostLifecycle {
  readonly #parts: HostParts
  readonly #onStopped: AnyHostOptions['onStopped']
  readonly #stopped = deferred()
  /** Rejects each call in {@link HostLifecycle.untilStopped}. */
  readonly #cancellations = new Set<() => void>()
  #stopping: Promise<void> | null = null
  #hasStarted = false

  constructor(parts: HostParts, onStopped: AnyHostOptions['onStopped']) {
    this.#parts = parts
    this.#onStopped = onStopped
  }

  get stopped(): Promise<void> {
    return this.#stopped.promise
  }

  get isStopping(): boolean {
    return this.#stopping !== null
  }

  async start(): Promise<void> {
    const { config, member, multiplexer, replicas, balancer, lookup } = this.#parts
    const { events, lifecycle } = member
    const stopAfterFailure = (): void =>
      void this.stop(resolveStopOptions({ transfer: false }, 0)).catch(() => {})
    events.listen('on', 'fatal', stopAfterFailure)
    // A removed host receives no further changes, and would keep serving groups that have been deleted or restored since.
    lifecycle.onRemoved(() => replicas.retire())
    lifecycle.onShutOut(() => replicas.retire())
    if (lifecycle.isRunning && !lifecycle.isServing) replicas.retire()
    if (lifecycle.failure === null) {
      lifecycle.onShutOut(() => multiplexer.stop())
      if (lifecycle.shutOut === null)
        multiplexer.start(member, (query) =>
          query.type === 'balance' ? balancer.serve(query) : replicas.dormancy.positions(query.replicas),
        )
      await replicas.open()
    }
    if (lifecycle.failure !== null) {
      stopAfterFailure()
      return this.stopped
    }
    this.#hasStarted = true
    lookup.start()
    const { scheduler } = config
    scheduler.add(this.#tick)
    events.listen('on', 'applied', () => {
      if (this.#stopping === null) scheduler.add(this.#tick)
    })
    void this.#catchUp()
  }

  stop(options: ResolvedStopOptions): Promise<void> {
    return (this.#stopping ??= this.#stop(options))
  }

  /**
   * Waits for an operation on a replica, and rejects if the host stops first. The operation may be queued behind a replica
   * that is still starting, for which `stop` waits only until its timeouts.
   */
  untilStopped(action: string, operation: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => reject(new RefusedError('stopped', `Cannot ${action}: the host has stopped`))
      this.#cancellations.add(cancel)
      operation.finally(() => this.#cancellations.delete(cancel)).then(resolve, reject)
    })
  }

  async #stop({ transfer, timeoutMs, writeTimeoutMs }: ResolvedStopOptions): Promise<void> {
    const { member, multiplexer, replicas, balancer } = this.#parts
    const { lifecycle, tasks, view, config, admin } = member
    const errors: unknown[] = []
    const attempt = (operation: () => unknown): Promise<unknown> =>
      promiseTry(operation).catch((error: unknown) => errors.push(error))
    if (transfer && timeoutMs > 0 && lifecycle.isServing) {
      await member.handOverVote(timeoutMs)
      const context = tasks.context(timeoutMs)
      // If no other host can take over, the remaining ones hold ordinary elections.
      await balancer.drain(tasks.context(timeoutMs)).catch(() => {})
      if (view.leader === config.id) await admin.transferAsLeader(null, context).catch(() => {})
    }
    this.#parts.config.scheduler.remove(this.#tick)
    await attempt(async () => {
      const closed = replicas.close((node) => node.stop({ transfer: false, timeoutMs, writeTimeoutMs }))
      // A replica that is starting or being deleted has no timeout of its own.
      if (await settlesWithin(config.clock, 2 * timeoutMs + writeTimeoutMs, closed)) return closed
      throw new ShutdownTimeoutError(config.name as string, writeTimeoutMs)
    })
    multiplexer.stop()
    await attempt(() => member.stop(timeoutMs, writeTimeoutMs))
    for (const cancel of this.#cancellations) cancel()
    if (this.#hasStarted) await attempt(() => detached(() => this.#onStopped?.()))
    if (lifecycle.failure === null) this.#stopped.resolve()
    else this.#stopped.reject(lifecycle.failure)
    if (errors.length > 0) throw errors[0]
  }

  /** Waits until the catalog has everything that was committed before this host started. */
  async #catchUp(): Promise<void> {
    const { config, member, replicas } = this.#parts
    const { lifecycle, reads, tasks } = member
    while (lifecycle.isServing && !replicas.isCatalogCurrent)
      await reads.barrier('linearizable', tasks.backgroundContext(5 * config.electionTimeoutMs)).then(
        () => replicas.markCatalogCurrent(),
        () => {},
      )
  }

  readonly #tick = (): void => {
    const { config, catalog, member, replicas, periodic } = this.#parts
    const canAct = replicas.isCatalogCurrent && member.lifecycle.isServing
    config.scheduler.add(this.#tick, canAct && (replicas.hasChanges() || catalog.moving.size > 0))
    if (!canAct) return
    replicas.reconcile()
    for (const part of periodic) part.tick()
  }
}
