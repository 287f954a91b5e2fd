/** Wraps the application's state machine on one node, to observe it and to make it slow. */

import { Buffer } from 'node:buffer'
import { describeCause } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import { isBytes } from '../../core/validate.ts'
import { timeSliceMs } from '../../node/clock.ts'
import { concatChunks } from '../../node/snapshot-format.ts'
import type {
  ApplyContext,
  Codec,
  SnapshotBytes,
  SnapshotView,
  StateMachine,
} from '../../node/state-machine.ts'
import type { Rng } from '../env/rng.ts'
import type { VirtualClock } from '../env/virtual-clock.ts'
import type { Application, Machine } from './application.ts'
import type { CommandLog, Source, TaggedCommand } from './command-log.ts'
import { describe, excerpt } from './describe.ts'
import type { World } from './world.ts'

/** A query, with the value of `CommandLog.observed` for each cluster at the time of the call. */
export interface TaggedQuery {
  readonly query: unknown
  readonly floors: ReadonlyMap<CommandLog, number>
}

/** A query that only checks how recent the state is, without calling the application. */
export const probe: unique symbol = Symbol('probe')

export const taggedCodec: Codec<TaggedCommand> = {
  encode: ({ id, bytes }) => prefixed(id, bytes),
  decode: (bytes) => ({ id: prefixOf(bytes), bytes: bytes.slice(prefixLength) }),
}

export class Replica implements StateMachine<TaggedCommand, unknown, TaggedQuery, unknown> {
  readonly restoreFrom?: (chunks: AsyncIterable<Uint8Array>) => Promise<void>
  readonly #world: World
  readonly #app: Application
  readonly #clock: VirtualClock
  readonly #rng: Rng
  readonly #commands: () => CommandLog
  readonly #machine: Machine
  readonly #isSlow: boolean
  #source: Source
  #isRestoring = false
  /** The time spent in `apply` during the latest event. */
  readonly #busy = { step: 0, ms: 0 }
  /** The number of commands that the state includes. Snapshots carry it. */
  position = 0

  /** @param commands - returns the log of the node's cluster, which is unknown until the node has joined one */
  constructor(
    world: World,
    app: Application,
    { id, clock, rng }: { readonly id: NodeId; readonly clock: VirtualClock; readonly rng: Rng },
    commands: () => CommandLog,
  ) {
    this.#world = world
    this.#app = app
    this.#clock = clock
    this.#rng = rng.fork('replica')
    this.#commands = commands
    this.#machine = app.stateMachine()
    this.#source = { node: id, isRestored: false }
    this.#isSlow = this.#rng.below(3) === 0
    if (this.#machine.restoreFrom !== undefined)
      this.restoreFrom = async (chunks) => {
        this.#isRestoring = true
        await this.restore(await concatChunks(chunks))
      }
  }

  apply(command: TaggedCommand, context: ApplyContext): unknown {
    const { node } = this.#source
    const commands = this.#commands()
    this.#assertRestored('apply')
    commands.willApply(node, this.position, command, context)
    const decode = (): unknown => this.#app.codecs.command.decode(command.bytes)
    let result: unknown
    try {
      result = this.#machine.apply(decode(), context)
    } catch (error) {
      const problem = `apply() threw for the command at index ${context.index}, ${excerpt(describe(decode()))}`
      const advice = 'An exception in apply() stops every node. Return the error as a result instead.'
      this.#world.violated('UnexpectedError', `${problem}: ${describeCause(error)}\n${advice}`, error)
    }
    commands.applied(this.#source, ++this.position, { ...command, ...context }, result, this.#machine)
    this.#world.trace(node, command.id)
    if (this.#isSlow) this.#work(this.#world.faults.rate('slowApply'))
    return result
  }

  query({ query, floors }: TaggedQuery): unknown {
    const commands = this.#commands()
    this.#assertRestored('query')
    commands.reading(this.#source.node, this.position, floors.get(commands) ?? 0)
    if (query === probe) return undefined
    if (this.#machine.query === undefined)
      this.#world.violated(
        'UnexpectedError',
        'the workload called read(), but the state machine has no query()',
      )
    const result = this.#machine.query(query)
    commands.queried(this.#source, this.position, query, result)
    return result
  }

  /** Returns the same kind of value as the application, because the driver treats each kind differently. */
  async snapshot(): Promise<SnapshotBytes | SnapshotView> {
    const { position } = this
    this.#assertRestored('snapshot')
    this.#commands().compareState(this.#source, position, this.#machine)
    const source = await this.#guard('snapshot', () => this.#machine.snapshot())
    if (isBytes(source)) return prefixed(position, source)
    if (!('serialize' in source)) return this.#chunks(position, () => source)
    return {
      serialize: () => this.#chunks(position, () => source.serialize()),
      release: () => source.release?.(),
    }
  }

  async restore(snapshot: Uint8Array): Promise<void> {
    const machine = this.#machine
    const { node } = this.#source
    const data = snapshot.slice(prefixLength)
    this.#isRestoring = true
    await this.#delay()
    await this.#guard('restore', () => machine.restoreFrom?.(halves(data)) ?? machine.restore(data))
    this.position = prefixOf(snapshot)
    this.#source = { node, isRestored: this.position > 0 }
    this.#commands().restored(node, this.position, machine)
    this.#isRestoring = false
    if (this.position > 0) this.#world.cover('snapshot restored')
  }

  async *#chunks(
    position: number,
    serialize: () => SnapshotBytes | Promise<SnapshotBytes>,
  ): AsyncGenerator<Uint8Array> {
    yield prefixed(position, new Uint8Array())
    await this.#delay()
    try {
      const bytes = await serialize()
      yield* isBytes(bytes) ? [bytes] : bytes
    } catch (error) {
      this.#threw('snapshot', error)
    }
  }

  async #guard<T>(method: string, call: () => T | Promise<T>): Promise<T> {
    try {
      return await call()
    } catch (error) {
      this.#threw(method, error)
    }
  }

  #threw(method: string, error: unknown): never {
    const problem = `${method}() threw on node ${this.#source.node}: ${describeCause(error)}`
    this.#world.violated('UnexpectedError', problem, error)
  }

  async #delay(): Promise<void> {
    const meanMs = this.#world.faults.rate('slowSnapshot') * (this.#isSlow ? 10 : 1)
    if (meanMs === 0) return
    await new Promise<void>((resolve) => this.#clock.setTimer(this.#rng.exponential(meanMs), resolve))
  }

  /** Blocks the process, and checks that the driver yields to the event loop between slices. */
  #work(ms: number): void {
    const busy = this.#busy
    const step = this.#world.time.scheduler.steps
    if (busy.step !== step) Object.assign(busy, { step, ms: 0 })
    busy.ms += ms
    this.#clock.advance(ms)
    if (ms > 0 && busy.ms > 4 * (timeSliceMs + ms))
      this.#world.violated(
        'BoundedResources',
        `node ${this.#source.node} blocked its event loop for ${busy.ms} ms`,
      )
  }

  #assertRestored(method: string): void {
    if (this.#isRestoring)
      this.#world.violated(
        'StateMachineSafety',
        `node ${this.#source.node} called ${method}() during a restore`,
      )
  }
}

const prefixLength = 4

function prefixed(prefix: number, bytes: Uint8Array): Uint8Array {
  const result = Buffer.allocUnsafe(prefixLength + bytes.length)
  result.writeUInt32BE(prefix)
  result.set(bytes, prefixLength)
  return result
}

function prefixOf(bytes: Uint8Array): number {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length).getUint32(0)
}

/** Splits a snapshot at an arbitrary byte, as a store may. */
async function* halves(data: Uint8Array): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(data.subarray(0, data.length >> 1))
  yield data.subarray(data.length >> 1)
}
