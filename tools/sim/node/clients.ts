/** Runs the workload, and checks the outcome of each call. */

import { describeCause } from '../../../src/base/errors.ts'
import type { CallOptions } from '../../../src/cluster/api/options.ts'
import type { ReadOptions } from '../../../src/cluster/operations/node-calls.ts'
import type { RequestId } from '../../../src/cluster/state/envelope.ts'
import {
  CommandRejectedError,
  HandlerError,
  OutcomeUnknownError,
  RefusedError,
} from '../../../src/common/api/errors.ts'
import type { Rng } from '../common/env/rng.ts'
import { codec } from './application.ts'
import type { CommandLog, TaggedCommand } from './command-log.ts'
import type { RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'
import { withSameCrc } from './format-level.ts'
import type { History } from './history.ts'
import { probe } from './observed-machine.ts'
import type { World } from './world.ts'

/** The session of a client that numbers its own requests, and may send them to any node. */
interface Session {
  readonly id: number
  readonly history: History | null
  /** Whether the client acknowledges results. If not, they pile up until the oldest is evicted. */
  readonly acknowledges: boolean
  sequence: number
  /** The sequence numbers of the commands that may still be retried. */
  readonly open: Set<number>
  /** The latest command that succeeded. */
  previous?: { readonly command: TaggedCommand; readonly requestId: RequestId }
}

interface Client {
  readonly rng: Rng
  /** The computer whose node the client calls first, if that is running. */
  readonly computer?: number | undefined
  session?: Session
}

/** One call of the workload. It stays with one cluster, so that it reads its own writes. */
interface Turn {
  readonly client: Client
  history: History | null
}

/** One call of `propose` by the workload, which may take several attempts. */
interface Proposal {
  readonly turn: Turn
  readonly command: TaggedCommand
  readonly floors: ReadonlyMap<CommandLog, number>
  readonly startedAt: number
}

export class Clients {
  readonly #deployment: Deployment
  readonly #world: World
  /** The session that all clients use concurrently. It is never closed. */
  readonly #shared: { session?: Session } = {}
  /** Commands with a key that have completed at format level 1, and are retried after the activation. */
  readonly #beforeActivation: { readonly proposal: Proposal; readonly first: RunningProcess }[] = []
  #isStopped = false
  #turns = 0

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#world = deployment.world
  }

  start(): void {
    const world = this.#world
    const loop = async (client: Client): Promise<void> => {
      while (!this.#isStopped) {
        await this.#runWorkload(client)
        await world.sleep(client.rng.exponential(world.config.thinkMs))
      }
    }
    for (let i = 0; i < world.config.clients; i++) world.spawn(loop({ rng: world.rng.fork('client', i) }))
  }

  /** Calls the workload `count` times at once, on the given computer or on any. */
  burst(count: number, rng: Rng, computer?: number): void {
    for (let i = 0; i < count; i++)
      this.#world.spawn(this.#runWorkload({ rng: rng.fork('burst', i), computer }))
  }

  /** Proposes a command to one node, without retries. Returns whether it was applied. */
  async proposeOnce(target: RunningProcess, value: unknown): Promise<boolean> {
    const proposal = this.#newProposal({ client: { rng: this.#world.rng }, history: null }, value)
    this.#world.calls.total++
    try {
      await this.#attempt(proposal, target, () => target.node.propose(proposal.command))
    } catch (error) {
      if (!isCallFailure(error)) throw error
      if (error instanceof RefusedError) this.#refused(target, proposal.command, error)
      return false
    }
    this.#world.calls.succeeded++
    return true
  }

  /** Stops the clients, and waits for the calls in progress. */
  async stop(): Promise<void> {
    this.#isStopped = true
    if (await this.#world.waitFor(() => this.#turns === 0, 600_000)) return
    this.#world.violated('RequestCompletion', 'the workload did not return')
  }

  async #runWorkload(client: Client): Promise<void> {
    const turn: Turn = { client, history: null }
    const { calls } = this.#world
    const counted = async (call: Promise<unknown>): Promise<unknown> => {
      calls.total++
      const result = await call
      calls.succeeded++
      return result
    }
    this.#turns++
    try {
      await this.#deployment.app.workload({
        propose: (command) => counted(this.#propose(turn, command)),
        read: (query) => counted(this.#read(turn, query)),
        random: client.rng,
      })
    } catch (error) {
      if (!isCallFailure(error) && !(error instanceof CommandRejectedError))
        this.#world.violated('UnexpectedError', `the workload threw: ${describeCause(error)}`, error)
    }
    this.#turns--
  }

  #newProposal(turn: Turn, value: unknown): Proposal {
    const command = {
      id: this.#world.nextCommandId++,
      bytes: codec.encode(value).slice(),
    }
    return { turn, command, floors: this.#floors(), startedAt: this.#world.time.now }
  }

  async #propose(turn: Turn, value: unknown): Promise<unknown> {
    const proposal = this.#newProposal(turn, value)
    const { command } = proposal
    const target = this.#pickTarget(turn)
    const choice = target.history === null ? -1 : turn.client.rng.below(8)
    let outcome: unknown
    try {
      if (choice >= 0 && choice <= 2) outcome = await this.#proposeInSession(proposal, target)
      else if (choice === 3 || choice === 4) outcome = await this.#proposeWithKey(proposal, target)
      else outcome = await this.#attempt(proposal, target, (options) => target.node.propose(command, options))
    } catch (error) {
      if (isNotApplied(error)) this.#refused(target, command, error)
      throw error
    }
    if (outcome instanceof CommandRejectedError) throw outcome
    return outcome
  }

  async #proposeInSession(proposal: Proposal, first: RunningProcess): Promise<unknown> {
    const { turn, command } = proposal
    const { client } = turn
    const owner = client.rng.below(2) === 0 ? client : this.#shared
    let session = owner.session
    if (session?.history !== first.history) {
      const id = await this.#openSession(turn, first)
      session = {
        id,
        history: first.history,
        acknowledges: client.rng.below(2) === 0,
        sequence: 0,
        open: new Set(),
      }
      owner.session = session
    }
    const { id, open, previous, acknowledges } = session
    const sequence = ++session.sequence
    const requestId = (): RequestId => ({
      session: id,
      sequence,
      acknowledged: acknowledges ? Math.min(...open) - 1 : 0,
    })
    open.add(sequence)
    try {
      // In a session, the eviction of a key does not excuse a second execution.
      const idempotencyKey = command.id % 3 === 0 ? `key-${command.id}` : undefined
      const outcome = await this.#retry(proposal, first, idempotencyKey, requestId)
      session.previous = { command, requestId: requestId() }
      // A retry that was delayed in a proxy arrives after the session has acknowledged its result.
      if (previous !== undefined && client.rng.below(8) === 0)
        this.#callInBackground(first, 'propose()', () =>
          first.machine.calls.propose(previous.command, {}, { requestId: previous.requestId }),
        )
      if (owner === client && client.rng.below(8) === 0) {
        delete client.session
        this.#callInBackground(first, 'sessions.close()', (options) => first.node.sessions.close(id, options))
      }
      return outcome
    } finally {
      open.delete(sequence)
      if (first.history?.system.deduplication.expired.get(command.id) === 'session') delete owner.session
    }
  }

  async #proposeWithKey(proposal: Proposal, first: RunningProcess): Promise<unknown> {
    const idempotencyKey = `key-${proposal.command.id}`
    const { commands } = first.history as History
    commands.keyed.add(proposal.command.id)
    const hasDigest = first.node.status().formatLevel >= 2
    // An impatient client repeats a command while it is in flight, which a leader that evaluates commands
    // must notice.
    const isRepeated = first.machine.hasEffects && proposal.turn.client.rng.below(3) === 0
    const attempts = Array.from({ length: isRepeated ? 2 : 1 }, () =>
      this.#retry(proposal, first, idempotencyKey),
    )
    const outcome = await firstSuccess(attempts)
    if (hasDigest) await this.#retryFromLevel1()
    if (proposal.turn.client.rng.below(8) > 0) {
      // Only a key that is not reused can be retried later. After an eviction, the other command may own it.
      if (!hasDigest) this.#beforeActivation.push({ proposal, first })
      return outcome
    }
    const id = this.#world.nextCommandId++
    const other = hasDigest ? withSameCrc(proposal.command, id) : { ...proposal.command, id }
    this.#callInBackground(first, 'propose()', async () => {
      const result = await first.node.propose(other, { idempotencyKey }).then(
        (applied) => applied.result,
        (thrown: unknown) => thrown,
      )
      // If the key has been evicted, the command is a new one and must have its own result.
      if (!isCallFailure(result)) commands.proposed(first.number, other.id, result, 0)
      if (!(result instanceof RefusedError)) return
      this.#refused(first, other, result)
      if (result.reason !== 'idempotency-key-reused') return
      this.#world.cover('idempotency key reused')
      if (hasDigest) this.#world.cover('command with the CRC-32 of another refused')
    })
    return outcome
  }

  async #retryFromLevel1(): Promise<void> {
    const earlier = this.#beforeActivation.pop()
    if (earlier === undefined) return
    const { proposal, first } = earlier
    await this.#retry(proposal, first, `key-${proposal.command.id}`).catch((error: unknown) => {
      if (!isCallFailure(error)) throw error
    })
  }

  /** Proposes a command to several nodes of a cluster, sometimes even after it has succeeded. */
  async #retry(
    proposal: Proposal,
    { history }: RunningProcess,
    idempotencyKey: string | undefined,
    requestId?: () => RequestId,
  ): Promise<unknown> {
    const { turn, command } = proposal
    const { rng } = turn.client
    let success: { readonly outcome: unknown } | null = null
    let unknown: OutcomeUnknownError | null = null
    let refusal: RefusedError | HandlerError = new RefusedError(
      'stopped',
      'No node of the cluster is running',
    )
    const attempts = rng.pick([1, 4])
    for (let attempt = 0; attempt < attempts && (success === null || rng.below(4) === 0); attempt++) {
      if (attempt > 0) await this.#world.sleep(rng.exponential(rng.pick([50, 50, 500])))
      const target = this.#pick(rng, (candidate) => candidate.history === history)
      if (target === undefined) continue
      try {
        const outcome = await this.#attempt(proposal, target, (options) =>
          target.machine.calls.propose(command, { ...options, idempotencyKey }, { requestId: requestId?.() }),
        )
        if (unknown !== null) this.#world.cover('retry after an unknown outcome')
        if (success?.outcome instanceof CommandRejectedError)
          this.#world.cover('rejection repeated for a retry')
        success = { outcome }
      } catch (error) {
        if (isNotApplied(error)) refusal = error
        else if (error instanceof OutcomeUnknownError) unknown = error
        else throw error
        if (error.reason === 'idempotency-key-reused')
          this.#world.violated(
            'AtMostOnce',
            `node ${target.number} did not recognize a retry: ${error.message}`,
          )
      }
    }
    if (success !== null) return success.outcome
    throw unknown ?? refusal
  }

  async #openSession(turn: Turn, target: RunningProcess): Promise<number> {
    const session = await this.#call(turn, target, 'sessions.open()', (options) =>
      target.node.sessions.open(options),
    )
    this.#world.identifiers.sessionOpened(session)
    return session
  }

  #callInBackground(
    target: RunningProcess,
    name: string,
    call: (options: CallOptions) => Promise<unknown>,
  ): void {
    const timeoutMs = this.#world.config.node.timeoutMs as number
    target
      .call(name, timeoutMs, () => call({ timeoutMs }))
      .catch(
        (error: unknown) =>
          isCallFailure(error) || error instanceof CommandRejectedError || this.#world.caught(error),
      )
  }

  /** Checks one attempt, and returns the result of the command or its `CommandRejectedError`. */
  #attempt(
    { turn, command, floors, startedAt }: Proposal,
    target: RunningProcess,
    propose: (options: CallOptions) => Promise<{ readonly result: unknown }>,
  ): Promise<unknown> {
    const { number, machine } = target
    const world = this.#world
    return this.#call(turn, target, `propose() of command #${command.id}`, async (options) => {
      const wasSplit = target.node.health() === 'split'
      const { result } = await propose(options).catch((error: unknown) => {
        if (error instanceof CommandRejectedError) return { result: error }
        if (!(error instanceof OutcomeUnknownError && error.reason === 'session-expired')) throw error
        const expired = target.history?.system.deduplication.expired.get(command.id)
        if (expired === undefined)
          world.violated('AtMostOnce', `node ${number} has lost an open session: ${error.message}`)
        world.cover(`command refused after the eviction of its ${expired}`)
        throw error
      })
      if (wasSplit)
        world.violated(
          'ClusterIsolation',
          `node ${number} accepted command #${command.id} while it was split`,
        )
      const { commands } = target.history as History
      if (
        machine.committedPosition < commands.proposed(number, command.id, result, floors.get(commands) ?? 0)
      )
        world.violated(
          'ReadYourWrites',
          `node ${number} acknowledged command #${command.id} before applying it`,
        )
      world.clocks.check(commands, commands.contextOf(command.id), startedAt, target.clock.reached / 1000)
      if (world.faults.shouldInject('readProbe', turn.client.rng, number)) this.probeAllNodes(turn.client.rng)
      return result
    })
  }

  /** Reads from every node, at a time when a stale read is likely. */
  probeAllNodes(rng: Rng): void {
    for (const target of this.#deployment.running) {
      if (target.history === null) continue
      const floors = this.#floors()
      const read = (consistency: ReadOptions['consistency'], required = floors): void =>
        this.#callInBackground(target, 'read()', () =>
          target.node.read({ query: probe, floors: required }, { consistency }),
        )
      const choice = rng.below(4)
      if (choice === 0) read('local', new Map())
      else if (choice === 1)
        this.#callInBackground(target, 'barrier()', async () => {
          await target.node.barrier()
          this.#world.cover('local read after a barrier')
          read('local')
        })
      else read(this.#mayUseLease ? 'lease' : 'linearizable')
    }
  }

  get #mayUseLease(): boolean {
    return this.#world.config.node.leases === true && this.#world.clocks.areLeasesSafe
  }

  #refused({ history }: RunningProcess, { id }: TaggedCommand, { message }: Error): void {
    // A node that has no cluster yet may join any of them.
    for (const { commands } of history === null ? this.#deployment.histories : [history])
      commands.refused(id, message)
  }

  async #read(turn: Turn, query: unknown): Promise<unknown> {
    const target = this.#pickTarget(turn)
    const consistency = this.#mayUseLease && turn.client.rng.below(4) > 0 ? 'lease' : 'linearizable'
    const tagged = { query, floors: this.#floors() }
    return this.#call(turn, target, 'read()', (options) =>
      target.node.read(tagged, { ...options, consistency }),
    )
  }

  /** Makes a call on a node, and sometimes aborts it. */
  async #call<T>(
    turn: Turn,
    target: RunningProcess,
    name: string,
    call: (options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const { clock } = target
    const { rng } = turn.client
    const controller = rng.below(20) === 0 ? new AbortController() : null
    if (controller !== null) clock.setTimer(rng.exponential(10), () => controller.abort())
    try {
      const value = await target.call(name, this.#world.config.node.timeoutMs as number, () =>
        call({ signal: controller?.signal }),
      )
      turn.history ??= target.history
      return value
    } catch (error) {
      this.#world.log(() => `${name} on node ${target.number} failed: ${describeCause(error)}`)
      throw error
    }
  }

  #pickTarget(turn: Turn): RunningProcess {
    const { rng, computer } = turn.client
    const isEligible = ({ history }: RunningProcess): boolean => history === (turn.history ?? history)
    const target =
      this.#deployment.running.find((one) => one.number === computer && isEligible(one)) ??
      this.#pick(rng, isEligible)
    if (target === undefined) throw new RefusedError('stopped', 'No node is running')
    return target
  }

  /** Prefers leaders, since a deposed one is the most likely to give a wrong response. */
  #pick(rng: Rng, isEligible: (target: RunningProcess) => boolean): RunningProcess | undefined {
    const leaders = rng.below(3) === 0 ? this.#deployment.leaders.filter(isEligible) : []
    return rng.pick(leaders.length > 0 ? leaders : this.#deployment.running.filter(isEligible))
  }

  #floors(): ReadonlyMap<CommandLog, number> {
    return new Map(this.#deployment.histories.map(({ commands }) => [commands, commands.observed]))
  }
}

/** Waits for all attempts. If none has succeeded, an unknown outcome takes precedence over a refusal. */
async function firstSuccess(attempts: readonly Promise<unknown>[]): Promise<unknown> {
  const outcomes = await Promise.allSettled(attempts)
  const errors = outcomes.flatMap((one): unknown[] => (one.status === 'rejected' ? [one.reason] : []))
  for (const error of errors) if (!isCallFailure(error)) throw error
  for (const one of outcomes) if (one.status === 'fulfilled') return one.value
  throw errors.find((error) => error instanceof OutcomeUnknownError) ?? errors[0]
}

/** Returns whether the error is a regular outcome of a call during faults. */
export function isCallFailure(error: unknown): boolean {
  return isNotApplied(error) || error instanceof OutcomeUnknownError
}

/** Returns whether the error promises that the call has changed nothing, and never will. */
function isNotApplied(error: unknown): error is RefusedError | HandlerError {
  return error instanceof RefusedError || error instanceof HandlerError
}
