/** The computers of a run. Each has a disk, and a supervisor that restarts its process. */

import type { Health } from '../../src/node/api/health.ts'
import type { Rng } from '../sim-common/env/rng.ts'
import type { Disk } from './disk.ts'
import type { Process } from './process.ts'
import { firstPort, formatAddress, type Wire } from './transport.ts'
import type { World } from './world.ts'

/** The computers of a run and their network, with single nodes or with hosts. */
export interface Deployment {
  readonly world: World
  readonly wire: Wire
  readonly all: readonly Computer[]
  /** The nodes that consider themselves leaders. */
  readonly leaders: readonly { readonly computer: Computer }[]
}

export abstract class Computer<P extends Process = Process> {
  /** Identifies the computer on the network and in messages. An unnamed node has it as its id. */
  readonly number: number
  abstract readonly disk: Disk
  readonly #world: World
  readonly #rng: Rng
  /** The name of its node or host. */
  name: string | undefined
  port: number = firstPort
  process: P | null = null
  /** Whether the supervisor has given up on this computer, or the operator has turned it off. */
  isOff = false
  wasWiped = false
  #starts = 0

  constructor(world: World, number: number, name: string | undefined) {
    this.number = number
    this.name = name
    this.#world = world
    this.#rng = world.rng.fork('host', number)
  }

  get address(): string {
    return formatAddress(this.number, this.port)
  }

  start(): void {
    if (this.process !== null || this.isOff) return
    this.process = this.createProcess(this.#rng.fork('process', ++this.#starts))
    this.#world.spawn(this.process.start())
  }

  /** Ends the process at once, and schedules a restart. */
  kill(how: 'crash' | 'powerLoss'): void {
    const { process } = this
    this.process = null
    process?.exited()
    this.disk.release(how)
    if (process === null) return
    const isQuick = this.#rng.below(3) === 0 || !this.#world.faults.isActive
    this.#world.after(isQuick ? 5 : this.#rng.exponential(500), () => this.start())
  }

  /**
   * Starts once without the volume, which replaces the member, and then with it, after which its health must become `outcome`.
   * `onSwap` runs before each change of the volume.
   */
  async missVolume(outcome: Health, onSwap: () => void = () => {}): Promise<void> {
    const world = this.#world
    const restart = async (swap: () => void, health: Health): Promise<void> => {
      this.kill('powerLoss')
      onSwap()
      swap()
      if (!(await world.waitFor(() => this.process?.service?.health() === health)))
        world.violated('Liveness', `node ${this.number} does not become ${health} on the other volume`)
    }
    world.note(`node ${this.number} starts without its volume, and then with it`)
    this.wasWiped = true
    let mount = (): void => {}
    await restart(() => (mount = this.disk.unmount()), 'ready')
    await restart(mount, outcome)
  }

  protected abstract createProcess(rng: Rng): P
}
