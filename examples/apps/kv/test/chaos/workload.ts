import { setTimeout as sleep } from 'node:timers/promises'
import type { Consistency } from 'quorate-raft/cluster'
import { HistoryRecorder } from '../../../../../tools/chaos/linearizability/index.ts'
import type { Address } from '../../address.ts'
import { keyPath, type KvRequest, type KvResponse, NodeClient, NoResponseError } from '../../client.ts'

/** Keys are retired after this many operations, which bounds the linearizability search. */
const operationsPerKey = 300
const clientTimeoutMs = 1000
const serverTimeoutMs = 800
/** How long clients avoid a node after a 503, and after any other failure. */
const unavailableBackoffMs = 50
const failureBackoffMs = 500
/** Fraction of requests that ignore backoff and load, so that partitioned nodes are tested too. */
const probeRatio = 0.02
/** How long the final reads may go without progress. */
const finalReadTimeoutMs = 30_000

export interface WorkloadOptions {
  /** Number of keys in use at a time. */
  readonly keys: number
  /** Reads local state without consulting the leader, which is not linearizable. */
  readonly staleReads?: boolean | undefined
}

/** A `rejected` operation had no effect. An `unknown` one may have had, and stays open in the history. */
type Outcome = 'acknowledged' | 'rejected' | 'unknown'

interface Target {
  readonly client: NodeClient
  inFlight: number
  backoffUntil: number
}

interface Key {
  readonly name: string
  operations: number
  /** The last value observed, used as the expected value of a compare-and-swap. */
  lastValue: string | null
}

/** Issues reads (40%), writes (40%) and compare-and-swaps (20%), and records their history. */
export class Workload {
  readonly recorder = new HistoryRecorder()
  readonly counts: Record<Outcome, number> = { acknowledged: 0, rejected: 0, unknown: 0 }
  /** The acknowledged operations that changed a value. */
  writes = 0
  readonly #targets: readonly Target[]
  readonly #random: () => number
  readonly #options: WorkloadOptions
  readonly #keys: Key[]
  readonly #retiredKeys: Key[] = []
  #nextId = 1

  constructor(addresses: readonly Address[], options: WorkloadOptions, random: () => number) {
    this.#targets = addresses.map((address) => ({
      client: new NodeClient(address),
      inFlight: 0,
      backoffUntil: 0,
    }))
    this.#random = random
    this.#options = options
    this.#keys = Array.from({ length: options.keys }, () => this.#newKey())
  }

  /** Runs concurrent clients, each with one request in flight, until `isDone` returns true. */
  async run(clients: number, isDone: () => boolean): Promise<void> {
    await Promise.all(Array.from({ length: clients }, () => this.#runClient(isDone)))
  }

  /**
   * Reads every key through every node, which adds any lost write to the history. Returns whether all reads
   * succeeded.
   */
  async readAll(signal: AbortSignal): Promise<boolean> {
    const pending = [...this.#retiredKeys, ...this.#keys].flatMap((key) =>
      this.#targets.map((target) => ({ key, target })),
    )
    let progressAt = performance.now()
    const runClient = async (client: string): Promise<void> => {
      while (performance.now() - progressAt < finalReadTimeoutMs && !signal.aborted) {
        const read = pending.pop()
        if (read === undefined) return
        if ((await this.#read(client, read.key, 'linearizable', read.target)) === 'acknowledged')
          progressAt = performance.now()
        else {
          pending.unshift(read)
          await sleep(unavailableBackoffMs)
        }
      }
    }
    await Promise.all(Array.from({ length: 16 }, () => runClient(`c${this.#nextId++}`)))
    return pending.length === 0
  }

  close(): void {
    for (const { client } of this.#targets) client.close()
  }

  async #runClient(isDone: () => boolean): Promise<void> {
    let client = `c${this.#nextId++}`
    while (!isDone()) {
      const key = this.#pickKey()
      const choice = this.#random()
      const outcome = await (choice < 0.4
        ? this.#read(client, key, this.#pickConsistency(), this.#pickTarget())
        : this.#write(client, key, choice < 0.8 ? 'write' : 'cas'))
      this.counts[outcome]++
      // A client may have only one open operation in the history, so continue under a new name.
      if (outcome === 'unknown') client = `c${this.#nextId++}`
      if (outcome !== 'acknowledged') await sleep(10 + this.#random() * 40)
    }
  }

  async #read(client: string, key: Key, consistency: Consistency, target: Target): Promise<Outcome> {
    const path = `${keyPath(key.name)}?consistency=${consistency}&timeout=${serverTimeoutMs}`
    const operation = this.recorder.invoke({ client, key: key.name, kind: 'read' }, performance.now())
    const response = await this.#send(target, { method: 'GET', path }, [200, 404])
    if (response === 'rejected' || response === 'unknown') {
      // A read has no effect, whatever happened to it.
      operation.fail(performance.now())
      return 'rejected'
    }
    key.lastValue = response.status === 404 ? null : response.body.toString()
    operation.complete(performance.now(), key.lastValue)
    return 'acknowledged'
  }

  async #write(client: string, key: Key, kind: 'write' | 'cas'): Promise<Outcome> {
    const value = `v${this.#nextId++}`
    const path = `${keyPath(key.name)}?timeout=${serverTimeoutMs}`
    const headers = kind === 'cas' ? casHeaders(key.lastValue) : {}
    const call = kind === 'cas' ? { kind, input: { from: key.lastValue, to: value } } : { kind, input: value }
    const operation = this.recorder.invoke({ client, key: key.name, ...call }, performance.now())
    const response = await this.#send(
      this.#pickTarget(),
      { method: 'PUT', path, headers, body: value },
      [200, 201, 412],
    )
    if (response === 'rejected') operation.fail(performance.now())
    if (response === 'rejected' || response === 'unknown') return response
    const written = response.status !== 412
    if (kind === 'cas') operation.complete(performance.now(), written)
    else operation.complete(performance.now())
    if (written) {
      key.lastValue = value
      this.writes++
    }
    return 'acknowledged'
  }

  async #send(
    target: Target,
    request: KvRequest,
    expectedStatuses: readonly number[],
  ): Promise<KvResponse | 'rejected' | 'unknown'> {
    const backOff = (ms: number): void => {
      target.backoffUntil = Math.max(target.backoffUntil, performance.now() + ms)
    }
    target.inFlight++
    try {
      const response = await target.client.request(request, clientTimeoutMs)
      if (expectedStatuses.includes(response.status)) return response
      backOff(response.status === 503 ? unavailableBackoffMs : failureBackoffMs)
      return response.status === 503 ? 'rejected' : 'unknown'
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error
      backOff(failureBackoffMs)
      return error.sent ? 'unknown' : 'rejected'
    } finally {
      target.inFlight--
    }
  }

  /** Picks the least loaded node. With a uniform choice, all clients would soon wait on a stalled node. */
  #pickTarget(): Target {
    let targets = this.#targets
    if (this.#random() >= probeRatio) {
      const available = targets.filter(({ backoffUntil }) => backoffUntil <= performance.now())
      if (available.length > 0) targets = available
      const minInFlight = Math.min(...targets.map(({ inFlight }) => inFlight))
      targets = targets.filter(({ inFlight }) => inFlight === minInFlight)
    }
    return targets[Math.floor(this.#random() * targets.length)] as Target
  }

  #pickConsistency(): Consistency {
    if (this.#options.staleReads === true) return 'local'
    return this.#random() < 0.3 ? 'lease' : 'linearizable'
  }

  #pickKey(): Key {
    const index = Math.floor(this.#random() * this.#keys.length)
    const key = this.#keys[index] as Key
    if (++key.operations === operationsPerKey) {
      this.#retiredKeys.push(key)
      this.#keys[index] = this.#newKey()
    }
    return key
  }

  #newKey(): Key {
    return { name: `k${this.#nextId++}`, operations: 0, lastValue: null }
  }
}

function casHeaders(expected: string | null): Record<string, string> {
  return expected === null
    ? { 'if-none-match': '*' }
    : { 'if-value': Buffer.from(expected).toString('base64') }
}
