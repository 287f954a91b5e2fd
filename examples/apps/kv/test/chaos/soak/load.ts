import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { MapPage } from 'quorate-raft/machines'
import { nodeName } from '../../../cli/local-node.ts'
import { Auditor } from './auditor.ts'
import { type Deployment, randomInteger } from './deployment.ts'
import { accountCount, followedPrefix, type Receipt, type Statement } from './machines.ts'

/** The concurrent callers of the bank, and those of the map. */
const callers = 16
const pageSize = 1000

const keyOf = (index: number): string => `key-${`${index}`.padStart(7, '0')}`
const valueOf = (writes: number): string => `${writes}`.padStart(100, '.')

/**
 * Sends transfers and writes to the map through all processes, and checks them against what the cluster
 * stores.
 */
export class Load {
  readonly auditor = new Auditor()
  mapWrites = 0
  readonly #deployment: Deployment
  /** The number of writes to each key of the map. */
  readonly #writes: number[]
  readonly #busyKeys = new Set<number>()
  #loops: Promise<void>[] = []
  #isStopped = false
  #lastTransfer = 0

  constructor(deployment: Deployment, keys: number) {
    this.#deployment = deployment
    this.#writes = Array.from({ length: keys }, () => 0)
  }

  /** Fills the map, and starts about `rate` writes per second. */
  async start(rate: number): Promise<void> {
    for (let first = 0; first < this.#writes.length; first += pageSize) {
      const page = this.#writes.slice(first, first + pageSize)
      const updates = page.map((writes, i) => ({ key: keyOf(first + i), value: valueOf(writes) }))
      await this.#deployment.retry('values', 'update', updates)
    }
    const intervalMs = (1000 * callers) / rate
    this.#loops = [this.#repeat(2000, () => this.#audit())]
    for (let i = 0; i < callers; i++)
      this.#loops.push(
        this.#repeat(intervalMs / 0.75, () => this.#transfer()),
        this.#repeat(intervalMs / 0.25, () => this.#writeKey()),
      )
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#loops)
  }

  /** Checks the final state, and that the watchers have reached it. */
  async check(): Promise<void> {
    const { auditor } = this
    const deployment = this.#deployment
    await this.#audit()
    auditor.checkOutcomes()
    await deployment.waitForEach(
      deployment.processes,
      `to watch transfer ${auditor.sequence}`,
      ({ watched }) => watched === auditor.sequence,
    )
    const entries = this.#writes.map((writes, index) => [keyOf(index), valueOf(writes)] as const)
    for (let first = 0; first < entries.length; first += pageSize) {
      const range = { after: entries[first - 1]?.[0], limit: pageSize }
      const page = await deployment.retry<MapPage<string>>('values', 'list', range)
      if (!isDeepStrictEqual(page.entries, entries.slice(first, first + pageSize)))
        auditor.violations.push(
          `the page of the map from ${keyOf(first)} differs from the acknowledged writes`,
        )
    }
    const followed = Object.fromEntries(entries.filter(([key]) => key.startsWith(followedPrefix)))
    for (const id of deployment.processes)
      await deployment.waitUntil(`the copy of the map in ${nodeName(id)} to be current`, async () =>
        isDeepStrictEqual(await deployment.request(id, '/copy'), followed),
      )
  }

  async #repeat(meanDelayMs: number, action: () => Promise<void>): Promise<void> {
    try {
      while (!this.#isStopped) await Promise.all([action(), sleep(2 * meanDelayMs * Math.random())])
    } catch (error) {
      if (!this.#deployment.signal.aborted) this.auditor.violations.push(String(error))
    }
  }

  /** A transfer is never retried here, so any repetition comes from the library. */
  async #transfer(): Promise<void> {
    const id = ++this.#lastTransfer
    const [from, to] = [randomInteger(accountCount), randomInteger(accountCount)]
    const transfer = { id, from, to, amount: 1 + randomInteger(200) }
    this.auditor.record(id, await this.#deployment.call<Receipt>('bank', 'transfer', transfer))
  }

  /** Archives the audited receipts, so that the size of the state stays the same. */
  async #audit(): Promise<void> {
    this.auditor.audit(await this.#deployment.retry<Statement>('bank', 'statement'))
    await this.#deployment.retry('bank', 'archive', this.auditor.sequence)
  }

  /**
   * Each key has one writer at a time, so a comparison fails only if a write was lost or this one was already
   * applied.
   */
  async #writeKey(): Promise<void> {
    const keys = this.#writes.length
    const index = randomInteger(Math.random() < 0.5 ? keys : Math.min(keys, pageSize))
    if (this.#busyKeys.has(index)) return
    this.#busyKeys.add(index)
    const writes = this.#writes[index] as number
    const args = [keyOf(index), valueOf(writes), valueOf(writes + 1)]
    let mayBeApplied = false
    await this.#deployment.waitUntil(`a write of ${keyOf(index)}`, async () => {
      const outcome = await this.#deployment.call<boolean>('values', 'compareAndSet', ...args)
      mayBeApplied ||= outcome.type === 'unknown'
      if (outcome.type === 'acknowledged' && !outcome.result && !mayBeApplied)
        throw new Error(`${keyOf(index)} does not have the value of its last acknowledged write`)
      return outcome.type === 'acknowledged'
    })
    this.#writes[index] = writes + 1
    this.#busyKeys.delete(index)
    this.mapWrites++
  }
}
