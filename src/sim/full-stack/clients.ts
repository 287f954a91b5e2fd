/** Runs the workload, and checks the outcome of each call. */

import { describeCause } from '../../core/errors.ts'
import type { RequestId } from '../../node/envelope.ts'
import { OutcomeUnknownError, RefusedError } from '../../node/errors.ts'
import type { CallOptions } from '../../node/raft-node.ts'
import type { Rng } from '../env/rng.ts'
import type { CommandLog, TaggedCommand } from './command-log.ts'
import type { History } from './history.ts'
import type { Hosts, RunningProcess } from './host.ts'
import { probe } from './replica.ts'
import type { World } from './world.ts'

/** The number of calls of the workload by outcome. */
export interface CallCounts {
  succeeded: number
  refused: number
  /** Proposals whose outcome is unknown. */
  unknown: number
}

interface Session {
  readonly id: number
  readonly history: History | null
  sequence: number
  /** The sequence numbers of the commands that may still be retried. */
  readonly open: Set<number>
  /** The latest command that succeeded. */
  previous?: { readonly command: TaggedCommand; readonly requestId: RequestId }
}

interface Client {
  readonly rng: Rng
  session: Session | null
}

/** One call of the workload. It stays with one cluster, so that it reads its own writes. */
interface Turn {
  readonly client: Client
  history: History | null
}

export class Clients {
  readonly counts: CallCounts = { succeeded: 0, refused: 0, unknown: 0 }
  readonly #hosts: Hosts
  readonly #world: World
  #nextCommandId = 1
  #isStopped = false
  #turns = 0

  constructor(hosts: Hosts) {
    this.#hosts = hosts
    this.#world = hosts.world
  }

  start(): void {
    const world = this.#world
    const loop = async (client: Client): Promise<void> => {
      while (!this.#isStopped) {
        await this.#runWorkload(client)
        await world.sleep(client.rng.exponential(world.config.thinkMs))
      }
    }
    for (let i = 0; i < world.config.clients; i++)
      world.spawn(loop({ rng: world.rng.fork('client', i), session: null }))
  }

  /** Calls the workload `count` times at once. */
  burst(count: number, rng: Rng): void {
    for (let i = 0; i < count; i++)
      this.#world.spawn(this.#runWorkload({ rng: rng.fork('burst', i), session: null }))
  }

  /** Stops the clients, and waits for the calls in progress. */
  async stop(): Promise<void> {
    this.#isStopped = true
    if (await this.#world.waitFor(() => this.#turns === 0, 600_000)) return
    const advice = 'It must return after a few calls, and may await only the methods of its client'
    this.#world.violated('RequestCompletion', `the workload did not return. ${advice}`)
  }

  async #runWorkload(client: Client): Promise<void> {
    const turn: Turn = { client, history: null }
    const handled = <T>(call: Promise<T>): Promise<T> => {
      this.#turns++
      const count = (error?: unknown): void => {
        this.#turns--
        if (error instanceof RefusedError) this.counts.refused++
        else if (error instanceof OutcomeUnknownError) this.counts.unknown++
        else if (error === undefined) this.counts.succeeded++
      }
      call.then(() => count(), count)
      return call
    }
    this.#turns++
    try {
      await this.#hosts.app.workload({
        propose: (command) => handled(this.#propose(turn, command)),
        read: (query) => handled(this.#read(turn, query)),
        sleep: (ms) => this.#world.sleep(ms),
        random: client.rng,
      })
    } catch (error) {
      if (!isCallFailure(error))
        this.#world.violated('ApplicationCheck', `the workload threw: ${describeCause(error)}`, error)
    }
    this.#turns--
  }

  async #propose(turn: Turn, value: unknown): Promise<unknown> {
    const { rng } = turn.client
    const command = { id: this.#nextCommandId++, bytes: this.#hosts.app.codecs.command.encode(value).slice() }
    const floors = this.#floors()
    const process = this.#pickProcess(turn)
    if (rng.below(2) === 0 && process.history !== null)
      return this.#proposeInSession(turn, process, command, floors)
    try {
      return await this.#attempt(turn, process, command, floors, undefined)
    } catch (error) {
      if (error instanceof RefusedError) this.#refused(process, command, error)
      throw error
    }
  }

  /** Proposes a command several times with the same request id, sometimes even after it has succeeded. */
  async #proposeInSession(
    turn: Turn,
    first: RunningProcess,
    command: TaggedCommand,
    floors: ReadonlyMap<CommandLog, number>,
  ): Promise<unknown> {
    const { client } = turn
    let { session } = client
    if (session?.history !== first.history) {
      const id = await this.#call(turn, first, 'openSession()', (options) => first.node.openSession(options))
      session = { id, history: first.history, sequence: 0, open: new Set() }
      client.session = session
    }
    const sequence = ++session.sequence
    session.open.add(sequence)
    let success: { readonly result: unknown } | null = null
    let unknown: OutcomeUnknownError | null = null
    let refusal = new RefusedError('stopped', 'No node of the cluster is running')
    const attempts = client.rng.pick([1, 4])
    for (let attempt = 0; attempt < attempts && (success === null || client.rng.below(4) === 0); attempt++) {
      if (attempt > 0) await this.#world.sleep(client.rng.exponential(50))
      const process = this.#pick(client.rng, ({ history }) => history === session.history)
      if (process === undefined) continue
      const requestId = { session: session.id, sequence, acknowledged: Math.min(...session.open) - 1 }
      try {
        success = { result: await this.#attempt(turn, process, command, floors, requestId) }
        if (client.rng.below(8) === 0) this.#repeatPrevious(process, session)
        session.previous = { command, requestId }
        if (unknown !== null) this.#world.cover('session retry after an unknown outcome')
      } catch (error) {
        if (error instanceof RefusedError) refusal = error
        else if (error instanceof OutcomeUnknownError) unknown = error
        else throw error
        if (unknown?.reason === 'session-expired')
          this.#world.violated(
            'AtMostOnce',
            `node ${process.id} has lost an open session: ${unknown.message}`,
          )
      }
    }
    session.open.delete(sequence)
    if (success !== null) return success.result
    if (unknown === null) session.history?.commands.refused(command.id, refusal.message)
    throw unknown ?? refusal
  }

  /** Repeats a request that the session has already acknowledged, like a retry that was delayed in a proxy. */
  #repeatPrevious(process: RunningProcess, { previous }: Session): void {
    if (previous === undefined) return
    const { command, requestId } = previous
    this.#callInBackground(process, 'propose()', () => process.node.propose(command, { requestId }))
  }

  #callInBackground(process: RunningProcess, name: string, call: () => Promise<unknown>): void {
    process
      .call(name, this.#world.config.node.timeoutMs as number, call)
      .catch((error: unknown) => isCallFailure(error) || this.#world.caught(error))
  }

  async #attempt(
    turn: Turn,
    process: RunningProcess,
    command: TaggedCommand,
    floors: ReadonlyMap<CommandLog, number>,
    requestId: RequestId | undefined,
  ): Promise<unknown> {
    const { id, node, host, replica } = process
    const propose = async (options: CallOptions): Promise<unknown> => {
      const { result } = await node.propose(command, { ...options, requestId })
      const { commands } = host.history as History
      if (replica.position < commands.proposed(id, command.id, result, floors.get(commands) ?? 0))
        this.#world.violated(
          'ReadYourWrites',
          `node ${id} acknowledged command #${command.id} before applying it`,
        )
      if (this.#world.faults.shouldInject('readProbe', turn.client.rng, id))
        this.probeAllNodes(turn.client.rng)
      return result
    }
    return this.#call(turn, process, `propose() of command #${command.id}`, propose)
  }

  /** Reads from every node, at a time when a stale read is likely. */
  probeAllNodes(rng: Rng): void {
    const { leases } = this.#world.config.node
    for (const process of this.#hosts.running) {
      if (process.history === null) continue
      const consistency = rng.below(4) === 0 ? 'local' : leases === true ? 'lease' : 'linearizable'
      const query = { query: probe, floors: consistency === 'local' ? new Map() : this.#floors() }
      this.#callInBackground(process, 'read()', () => process.node.read(query, { consistency }))
    }
  }

  #refused({ host }: RunningProcess, { id }: TaggedCommand, { message }: RefusedError): void {
    // A node that has no cluster yet may join any of them.
    for (const { commands } of host.history === null ? this.#hosts.histories : [host.history])
      commands.refused(id, message)
  }

  async #read(turn: Turn, query: unknown): Promise<unknown> {
    const process = this.#pickProcess(turn)
    const consistency =
      this.#world.config.node.leases === true && turn.client.rng.below(4) > 0 ? 'lease' : 'linearizable'
    const tagged = { query, floors: this.#floors() }
    return this.#call(turn, process, 'read()', (options) =>
      process.node.read(tagged, { ...options, consistency }),
    )
  }

  /** Makes a call in a process, and sometimes aborts it. */
  async #call<T>(
    turn: Turn,
    process: RunningProcess,
    name: string,
    call: (options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const { clock } = process
    const { rng } = turn.client
    const controller = rng.below(20) === 0 ? new AbortController() : null
    if (controller !== null) clock.setTimer(rng.exponential(10), () => controller.abort())
    try {
      const value = await process.call(name, this.#world.config.node.timeoutMs as number, () =>
        call({ signal: controller?.signal }),
      )
      turn.history ??= process.history
      return value
    } catch (error) {
      this.#world.log(() => `${name} on node ${process.id} failed: ${describeCause(error)}`)
      throw error
    }
  }

  #pickProcess(turn: Turn): RunningProcess {
    const process = this.#pick(turn.client.rng, ({ history }) => history === (turn.history ?? history))
    if (process === undefined) throw new RefusedError('stopped', 'No node is running')
    return process
  }

  /** Prefers leaders, since a deposed one is the most likely to give a wrong response. */
  #pick(rng: Rng, isEligible: (process: RunningProcess) => boolean): RunningProcess | undefined {
    const leaders = rng.below(3) === 0 ? this.#hosts.leaders.filter(isEligible) : []
    return rng.pick(leaders.length > 0 ? leaders : this.#hosts.running.filter(isEligible))
  }

  #floors(): ReadonlyMap<CommandLog, number> {
    return new Map(this.#hosts.histories.map(({ commands }) => [commands, commands.observed]))
  }
}

/** Returns whether the error is a regular outcome of a call during faults. */
export function isCallFailure(error: unknown): boolean {
  return error instanceof RefusedError || error instanceof OutcomeUnknownError
}
