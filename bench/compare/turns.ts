/**
 * The turns: for each load everybody sets up a group and warms up, and then all take short turns one after the other, several times
 * over, so that what else the machine does meets all alike. Loads that are compared with each other take their turns together too.
 * Who waits for his turn does nothing.
 */

import { checkLoaded, type Hello, PeerError, type Ran, readAllocation, readRan } from './answers.ts'
import type { Contender } from './contenders.ts'
import { type Command, PeerProcess } from './peer-process.ts'

/** What each is asked to do. */
export interface PeerLoad {
  readonly nodes: number
  readonly outstanding: number
  readonly payloadBytes: number
}

/** How long for, in milliseconds of the processor's time. */
export interface Effort {
  readonly turns: number
  readonly turnMs: number
  /**
   * Before the first turn of each load, and before the first load of all: code is compiled while it runs, and again where a load takes
   * other ways through it, which takes V8 half a second.
   */
  readonly warmUpMs: number
  readonly firstWarmUpMs: number
}

export const effort: Effort = { turns: 11, turnMs: 150, warmUpMs: 1000, firstWarmUpMs: 2000 }
export const quickEffort: Effort = { turns: 3, turnMs: 80, warmUpMs: 500, firstWarmUpMs: 1000 }

/** Somebody's turns at one load. */
export interface Turns {
  readonly name: string
  readonly version: string
  readonly runtime: string
  readonly ran: readonly Ran[]
  readonly bytesPerEntry: number
}

/** Entries after which everybody gives up his log. */
const compactEvery = 10_000
const warmUpLoad: PeerLoad = { nodes: 3, outstanding: 64, payloadBytes: 100 }

/**
 * Measures each load and hands on what everybody did.
 * @param rounds - the loads of a round take their turns together
 */
export async function takeTurns(
  contenders: readonly Contender[],
  rounds: readonly (readonly PeerLoad[])[],
  time: Effort,
  report: (load: PeerLoad, turns: readonly Turns[]) => void,
): Promise<void> {
  const players: Player[] = []
  try {
    const together = Math.max(...rounds.map(({ length }) => length))
    for (const contender of contenders) players.push(await Player.start(contender, together))
    for (const player of players) await player.warmUp(time.firstWarmUpMs)
    for (const loads of rounds) {
      const seats: Seat[] = []
      for (const player of players)
        for (const [at, load] of loads.entries()) seats.push(await player.sit(at, load, time.warmUpMs))
      for (let turn = 0; turn < time.turns; turn++)
        for (const place of seats.keys()) {
          // Each time somebody else begins.
          const { group, turns } = seats[(turn + place) % seats.length] as Seat
          turns.ran.push(await group.run(time.turnMs))
        }
      for (const load of loads)
        report(
          load,
          seats.filter((seat) => seat.load === load).map(({ turns }) => turns),
        )
    }
  } finally {
    for (const player of players) player.close()
  }
}

/** Somebody's group for a load of the round. */
interface Seat {
  readonly load: PeerLoad
  readonly group: Group
  readonly turns: Turns & { readonly ran: Ran[] }
}

/** The processes of a contender: a fast one for each load of a round, and one that counts what is allocated. */
class Player {
  readonly #groups: readonly Group[]
  readonly #counting: Group

  private constructor(groups: readonly Group[], counting: Group) {
    this.#groups = groups
    this.#counting = counting
  }

  static async start({ name, speed, allocation }: Contender, loads: number): Promise<Player> {
    const started: Group[] = []
    try {
      for (let i = 0; i < loads; i++) started.push(await Group.start(name, speed))
      return new Player(started, await Group.start(name, allocation))
    } catch (error) {
      for (const group of started) group.close()
      throw error
    }
  }

  async warmUp(ms: number): Promise<void> {
    for (const group of [...this.#groups, this.#counting]) await group.load(warmUpLoad, ms)
  }

  async sit(at: number, load: PeerLoad, warmUpMs: number): Promise<Seat> {
    const group = this.#groups[at] as Group
    await this.#counting.load(load, warmUpMs)
    const bytesPerEntry = Math.round(await this.#counting.allocation())
    await group.load(load, warmUpMs)
    const { name, hello } = group
    return {
      load,
      group,
      turns: { name, version: hello.version, runtime: hello.runtime, ran: [], bytesPerEntry },
    }
  }

  close(): void {
    for (const group of [...this.#groups, this.#counting]) group.close()
  }
}

/** A process, and the group of nodes in it. */
class Group {
  readonly name: string
  readonly #process: PeerProcess
  #load = warmUpLoad
  #applied = 0

  private constructor(name: string, process: PeerProcess) {
    this.name = name
    this.#process = process
  }

  static start(name: string, command: Command): Promise<Group> {
    return named(name, async () => new Group(name, await PeerProcess.start(command)))
  }

  get hello(): Hello {
    return this.#process.hello
  }

  /** A new group, and its first entries. */
  async load(load: PeerLoad, warmUpMs: number): Promise<void> {
    await named(this.name, async () => {
      const line = `load ${load.nodes} ${load.outstanding} ${load.payloadBytes} ${compactEvery}`
      checkLoaded(await this.#process.ask(line), load.nodes)
    })
    this.#load = load
    this.#applied = 0
    await this.run(warmUpMs)
  }

  run(ms: number): Promise<Ran> {
    return named(this.name, async () => {
      const ran = readRan(await this.#process.ask(`run ${ms}`), this.#applied, this.#load)
      this.#applied += ran.entries
      return ran
    })
  }

  /** Bytes for each entry. */
  allocation(): Promise<number> {
    return named(this.name, async () => {
      // As many rounds as go into it, whole ones.
      const entries = Math.max(1024, 2 * this.#load.outstanding)
      const line = await this.#process.ask(`allocation ${entries}`)
      return readAllocation(line, this.#load).bytesPerEntry
    })
  }

  close(): void {
    this.#process.close()
  }
}

/** Says whose error it is. */
async function named<Result>(name: string, action: () => Promise<Result>): Promise<Result> {
  try {
    return await action()
  } catch (error) {
    if (!(error instanceof PeerError)) throw error
    throw new PeerError(`${name}: ${error.message}`, { cause: error })
  }
}
