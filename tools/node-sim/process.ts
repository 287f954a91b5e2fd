/** One execution of a node or a host, from opening the storage until it exits. */

import { describeCause, InvariantError, isRaftError } from '../../src/core/errors.ts'
import {
  type JoinError,
  OutcomeUnknownError,
  ShutdownTimeoutError,
  ShutOutError,
} from '../../src/node/api/errors.ts'
import type { LogFields, Logger } from '../../src/node/api/logger.ts'
import type { StopOptions } from '../../src/node/operations/call-options.ts'
import type { RaftNode } from '../../src/node/raft-node.ts'
import type { Rng } from '../sim-common/env/rng.ts'
import type { VirtualClock } from '../sim-common/env/virtual-clock.ts'
import type { Application } from './application.ts'
import type { Disk, DiskUser } from './disk.ts'
import { afterGracePeriod } from './grace-period.ts'
import type { ObservedMachine } from './observed-machine.ts'
import { type MessageObserver, SimulatedTransport, type Wire } from './transport.ts'
import type { World } from './world.ts'

/** The computer that runs a process. */
interface Supervisor {
  readonly wasWiped: boolean
  readonly number: number
  readonly name: string | undefined
  readonly address: string
  readonly disk: Disk
  readonly process: Process | null
  kill(how: 'crash' | 'powerLoss'): void
}

export abstract class Process implements DiskUser {
  readonly number: number
  readonly name: string | undefined
  readonly address: string
  readonly clock: VirtualClock
  readonly rng: Rng
  readonly transport: SimulatedTransport
  /** The release of the application that this process runs. */
  abstract readonly release: Application
  readonly observer: MessageObserver | null = null
  protected readonly world: World
  protected readonly logger: Logger
  readonly #computer: Supervisor
  /** The calls that have not settled, each with a function that fails it when the process exits. */
  readonly #calls = new Set<{ readonly name: string; isStarted: boolean; readonly abandon: () => void }>()
  protected isStopping = false
  /** The sum of the timeouts that a node applies in turn while it stops: five of 500 ms, 2.5 s for its vote, and 2 s for writes. */
  protected readonly stopLimitMs: number = 7_000

  constructor(world: World, wire: Wire, computer: Supervisor, rng: Rng) {
    const log = ({ err }: LogFields, message: string): void => {
      world.log(() => `node ${this.number}: ${message}`)
      // A node only logs the failure of some operations, such as a snapshot, even if the cause is a violated invariant.
      if (err instanceof InvariantError) world.caught(err)
      // Only a copy may be shut out, and `copies.ts` runs those.
      if (err instanceof ShutOutError)
        world.violated('OneProcess', `node ${this.number} runs on its own disk: ${message}`)
    }
    this.number = computer.number
    this.name = computer.name
    this.address = computer.address
    this.rng = rng
    this.world = world
    this.logger = { info: log, warn: log, error: log }
    this.#computer = computer
    this.clock = world.time.createClock()
    this.clock.setRate(1 + (world.faults.rate('skew') * rng.between(-100, 100)) / 10_000)
    this.clock.wallOffsetMs = world.clocks.offsetOf(this.number)
    this.transport = new SimulatedTransport(world, wire, this)
  }

  /** The node or the host, once it has started. */
  abstract get service():
    | (Pick<RaftNode<unknown, unknown>, 'health' | 'revoke'> & { stop(options: StopOptions): Promise<void> })
    | null

  /** The state machines that this process has created, including those of replicas that have stopped. */
  protected abstract get machines(): readonly ObservedMachine[]

  abstract start(): Promise<void>

  /**
   * Makes a call in this process, and checks that it settles within its timeout. If the process exits first, the caller sees an unknown outcome, as it
   * would over a broken connection.
   */
  call<T>(name: string, timeoutMs: number, start: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const call = {
        name,
        isStarted: false,
        abandon: () => reject(new OutcomeUnknownError(`Node ${this.number} crashed`)),
      }
      if (this.#computer.process !== this) return call.abandon()
      this.#calls.add(call)
      // A call to a paused process waits like any other input.
      this.clock.defer(() => {
        call.isStarted = true
        let cancel = this.clock.setTimer(timeoutMs, () => {
          cancel = afterGracePeriod(this.clock, () =>
            this.#neverSettled(name, `after its timeout of ${timeoutMs} ms`),
          )
        })
        const onSettled = (): void => {
          cancel()
          this.#calls.delete(call)
        }
        start().finally(onSettled).then(resolve, reject)
      })
    })
  }

  /** Stops the service, closes the storage and exits. */
  async stop(transfer: boolean): Promise<void> {
    const { service } = this
    const { disk } = this.#computer
    if (service === null || this.isStopping) return
    this.isStopping = true
    // An injected delay can outlast the fault phase by several seconds. The service cannot interrupt a call to the disk
    // or the state machine, so it is right to report a timeout if it is stopped during such a delay.
    const mayStall = this.world.faults.isActive || [disk, ...this.machines].some(({ isDelayed }) => isDelayed)
    try {
      await this.call('stop()', this.stopLimitMs, () =>
        service.stop({ transfer, timeoutMs: 500, writeTimeoutMs: 2_000 }),
      )
      await this.call('close() of the storage', 60_000, () => disk.close())
      const { openFiles } = disk.files
      if (openFiles > 0)
        this.world.violated('BoundedResources', `node ${this.number} left ${openFiles} files open`)
      if (this.machines.some(({ openViews }) => openViews > 0))
        this.world.violated('BoundedResources', `node ${this.number} did not release a snapshot view`)
      this.exit()
    } catch (error) {
      if (this.#computer.process !== this) return
      if (error instanceof ShutdownTimeoutError && mayStall) this.exit()
      else this.failed(error)
    }
  }

  /** Called when the process has ended, for any reason. */
  exited(): void {
    this.clock.crash()
    void this.transport.stop()
    for (const { abandon } of this.#calls) abandon()
  }

  /** Ends the process in an event of its own. */
  killSoon(how: 'crash' | 'powerLoss', what: string): void {
    this.world.after(0, () => {
      if (this.#computer.process !== this) return
      this.world.note(`node ${this.number} ${what}`)
      this.#computer.kill(how)
    })
  }

  /** Handles an error that stopped the service or kept it from starting. Only an injected fault may cause one. */
  protected failed(error: unknown): void {
    const message = describeCause(error)
    const code = isRaftError(error) ? error.code : null
    if (code === 'ERR_STATE_MISMATCH') {
      const problem = `the database of node ${this.number} does not match its log; check that sync() makes all commits durable`
      this.world.violated('DurableState', `${problem}: ${message}`, error)
    }
    if (!this.isExpected(error)) {
      const what = this.service === null ? 'cannot start' : 'stopped'
      this.world.violated('UnexpectedError', `node ${this.number} ${what}: ${message}`, error)
    }
    this.world.cover(`fatal: ${(error as Error).name} ${code}`)
    this.world.log(() => `node ${this.number} exits: ${message}`)
    this.exit()
  }

  /** Returns whether an injected fault justifies a fatal error. */
  protected isExpected(error: unknown): boolean {
    if (isRaftError(error) && error.code === 'ERR_OLD_DATA') return this.#computer.wasWiped
    return this.#computer.disk.explains(error, this.service === null)
  }

  /** Exits after the service has stopped. */
  protected exit(): void {
    this.clock.setTimer(1, () => {
      const pending = [...this.#calls].find(
        ({ name, isStarted }) => isStarted && !/^(stop|close)\(/.test(name),
      )
      if (pending !== undefined) this.#neverSettled(pending.name, 'after the node has stopped')
      if (this.reportsLeader())
        this.world.violated('ElectionSafety', `node ${this.number} has stopped, but still reports a leader`)
      this.#computer.kill('crash')
    })
  }

  /** Returns whether a node in this process knows a leader or acts as one. */
  protected abstract reportsLeader(): boolean

  #neverSettled(name: string, when: string): never {
    this.world.violated('RequestCompletion', `${name} on node ${this.number} is still pending ${when}`)
  }
}

/** Faults may delay a join for any time, but only an operator's mistake lets a cluster refuse it. */
export function isJoinExcused({ reason }: JoinError, hasOperatorMistake: boolean): boolean {
  return hasOperatorMistake || !['rejected', 'other-cluster'].includes(reason)
}
