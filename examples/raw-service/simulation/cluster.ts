import { syncBuiltinESMExports } from 'node:module'
import { mock } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { NodeId } from 'quorate-raft'
import { assertPersisted } from 'quorate-raft/testing'
import { Replica } from '../replica.ts'
import { RequestError } from '../requests.ts'
import { firstBatch } from '../storage.ts'
import { CheckedMachine } from './checked-machine.ts'
import { SimulatedDisk } from './disk.ts'
import { SimulatedNetwork } from './network.ts'

const initialVoters = [1, 2, 3]
/** This node starts with an empty disk, and waits to be added. */
export const joiningId = 4
export const ids = [...initialVoters, joiningId]
const addressOf = (id: NodeId) => `node-${id}`

/** The log keeps so few entries that a node that falls behind needs a snapshot. */
const retention = { interval: 3, min: 1, max: 2 }

/** Virtual time advances in rounds of this length. A write to a disk takes one round. */
export const roundMs = 25

/** Runs replicas on simulated disks and a simulated network, in virtual time. */
export class Cluster {
  readonly network: SimulatedNetwork
  hasAddedNode = false
  readonly #disks = new Map<NodeId, SimulatedDisk>()
  readonly #replicas = new Map<NodeId, Replica>()
  readonly #firstResults = new Map<string, unknown>()
  /** Failed checks, and errors that would end a process. `run` throws the first. */
  readonly #errors: unknown[] = []
  readonly #onError = (error: unknown): void => void this.#errors.push(error)

  constructor(delaysMs: number[]) {
    this.network = new SimulatedNetwork(delaysMs)
    for (const id of initialVoters)
      this.#disks.set(id, new SimulatedDisk(firstBatch(initialVoters.map(addressOf))))
    this.#disks.set(joiningId, new SimulatedDisk(null))
  }

  start(): void {
    mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'] })
    syncBuiltinESMExports() // Also replaces the timers that were imported from node:timers/promises.
    process.on('unhandledRejection', this.#onError)
    for (const id of ids) this.#startProcess(id)
  }

  async stop(): Promise<void> {
    for (const replica of this.replicas()) replica.stop().catch(this.#onError)
    await setImmediate() // Work that is already scheduled must not run during the next scenario.
    process.off('unhandledRejection', this.#onError)
    mock.timers.reset()
    syncBuiltinESMExports()
  }

  /** Returns the node's current process. A crash replaces it. */
  replica(id: NodeId): Replica {
    return this.#replicas.get(id)!
  }

  replicas(): Replica[] {
    return [...this.#replicas.values()]
  }

  disk(id: NodeId): SimulatedDisk {
    return this.#disks.get(id)!
  }

  /** Returns a connected node that considers itself the leader. */
  leader(): NodeId | undefined {
    const connected = ids.filter((id) => !this.network.disconnected.has(id))
    return connected.find((id) => this.replica(id).raw.status().role === 'leader')
  }

  /** Replaces the node's process with a new one, which finds only the synced writes. */
  crash(id: NodeId): void {
    const crashed = this.replica(id)
    this.#startProcess(id)
    // This only ends its timers, because the process has already lost its disk and its network.
    crashed.stop().catch(this.#onError)
  }

  repair(): void {
    this.network.disconnected.clear()
    for (const disk of this.#disks.values()) disk.isStalled = false
  }

  async addNode(through: Replica): Promise<void> {
    if (this.hasAddedNode) return
    await through.changeMember('AddNode', joiningId, addressOf(joiningId))
    this.hasAddedNode = true
  }

  /**
   * Lets a request continue in the background. It may be refused or time out, but any other error fails the
   * test. Do not await a request instead: time passes only in `run`, so the request would never finish.
   */
  track(request: Promise<unknown>): void {
    request.catch((error: unknown) => {
      if (!(error instanceof RequestError)) this.#onError(error)
    })
  }

  /**
   * Lets `ms` milliseconds pass, or fewer if `isDone` returns true. It does not wait for the replicas to
   * finish their work, so the next fault often finds a replica in the middle of a write.
   */
  async run(ms: number, isDone = () => false): Promise<void> {
    for (let elapsed = 0; elapsed < ms && !isDone(); elapsed += roundMs) {
      mock.timers.tick(roundMs)
      for (const disk of this.#disks.values()) disk.completeWrites()
      await setImmediate()
      if (this.#errors.length > 0) throw this.#errors[0]
    }
  }

  #startProcess(id: NodeId): void {
    const disk = this.disk(id)
    const transport = this.network.open(id, (message) => assertPersisted(disk.durable, message))
    const machine = new CheckedMachine(this.#firstResults)
    const replica = new Replica(id, disk.open(), transport, this.#onError, { machine, retention })
    this.#replicas.set(id, replica)
    replica.start().catch(this.#onError)
  }
}
