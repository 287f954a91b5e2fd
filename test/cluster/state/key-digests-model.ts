/**
 * A property of idempotency keys across the activation of format level 2. The model stores the whole command
 * of each key. Set QUORATE_SEED to replay a failure.
 */

import * as fc from 'fast-check'
import { jsonCodec, RefusedError } from 'quorate-raft/cluster'
import { defineMachine, type MachineNode } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import type { Envelope } from '../../../src/cluster/state/envelope.ts'
import type { SystemState } from '../../../src/cluster/state/system-state.ts'
import { collidingText } from '../../../tools/support/crc-collision.ts'
import { running } from '../../machines/cluster.ts'
import { DiskMachine } from '../../support/disk-machine.ts'
import { NodeCluster, type NodeOptions } from '../../support/node-cluster.ts'

export const machineKinds = ['in memory', 'on disk', 'with effects'] as const
type MachineKind = (typeof machineKinds)[number]

const machines = {
  list: defineMachine({
    state: () => ({ items: [] as string[] }),
    commands: { add: ({ state }, item: string) => state.items.push(item) },
    queries: { all: ({ state }) => [...state.items] },
  }),
}

/** `forged` has the CRC-32 of `original`, and `other` does not. */
const variants = ['original', 'forged', 'other'] as const

interface Call {
  readonly via: number
  readonly key: string
  readonly variant: (typeof variants)[number]
}

const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
const hosts = [1, 2, 3]
const host = fc.constantFrom(...hosts)
const events = ['activate', 'snapshot', 'crash', 'elect', 'catch up from a snapshot', 'nothing'] as const

/** In each step, the calls start together, and the event happens on a host while they are in flight. */
const steps = fc.array(
  fc.record({
    calls: fc.array(
      fc.record({ via: host, key: fc.constantFrom(...keys), variant: fc.constantFrom(...variants) }),
      { maxLength: 4 },
    ),
    event: fc.constantFrom(...events),
    host,
    delayMs: fc.nat(6),
  }),
  { minLength: 3, maxLength: 12, size: 'max' },
)

class Run {
  readonly #cluster = new NodeCluster()
  readonly #kind: MachineKind
  /** The format level at which each key was stored. */
  readonly #levels = new Map<string, number>()
  readonly #outcomes: { readonly call: Call; readonly outcome: number | 'refused' }[] = []

  constructor(kind: MachineKind) {
    this.#kind = kind
  }

  run(plan: typeof steps extends fc.Arbitrary<infer Plan> ? Plan : never): Promise<void> {
    return this.#cluster.run(async (cluster) => {
      await cluster.bootstrap(hosts.length, this.#options())
      for (const { calls, event, host: id, delayMs } of plan) {
        const happened = cluster.sleep(delayMs).then(() => this.#cause(event, id))
        await Promise.all([happened, ...calls.map((call) => this.#send(call))])
      }
      // Each member must give the same answers from whatever it has loaded.
      for (const via of hosts) {
        const calls = [...this.#levels.keys()].flatMap((key) => variants.map((variant) => ({ key, variant })))
        await Promise.all(calls.map((call) => this.#send({ ...call, via })))
      }
      await this.#compareWithModel()
    })
  }

  #options(): NodeOptions {
    const executed = ({ operation }: Envelope, state: SystemState): void => {
      const key = operation.type === 'command' ? operation.idempotencyKey : null
      if (key !== null && state.keys.known.has(key)) this.#levels.getOrInsert(key, state.formatLevel)
    }
    const options = {
      snapshots: { trailingEntries: 0 },
      // A block holds about three keys, so the activation can happen within a block or between two.
      ...withInternals({
        limits: { keyBlockBytes: 30, maxInitialFormatLevel: 1 },
        observe: () => ({ executed, applied() {}, loaded() {} }),
      }),
    }
    if (this.#kind === 'with effects') return running(machines, options)
    if (this.#kind === 'in memory') return options
    const disks = hosts.map(() => ({ synced: { items: [], records: new Map<string, Uint8Array>() } }))
    return { ...options, machine: ({ id }) => new DiskMachine(disks[id - 1]!) }
  }

  async #cause(event: (typeof events)[number], id: number): Promise<void> {
    const cluster = this.#cluster
    if (event === 'activate') await cluster.node(id).activateVersion()
    if (event === 'snapshot') await cluster.node(id).snapshot()
    if (event === 'crash') await (await cluster.restart(id)).barrier()
    if (event === 'elect') await cluster.elect(id)
    if (event !== 'catch up from a snapshot') return
    cluster.crash(id)
    await cluster.elect(cluster.ids[0]!)
    await cluster.elect(cluster.ids[1]!)
    for (const other of cluster.ids) await cluster.node(other).snapshot()
    await (await cluster.start(id)).barrier()
  }

  #itemOf({ key, variant }: Omit<Call, 'via'>): string {
    if (variant !== 'forged') return `${key} ${variant}`
    const encode = (item: string): Uint8Array =>
      jsonCodec().encode(this.#kind === 'with effects' ? ['list', 'add', item] : item)
    const target = encode(this.#itemOf({ key, variant: 'original' }))
    return `${key} ${collidingText(target, (text) => encode(`${key} ${text}`))}`
  }

  #listOn(id: number) {
    return (this.#cluster.node(id) as unknown as MachineNode<typeof machines>).machines.list
  }

  /** Repeats a call until it has a result, or its key is refused. */
  async #send(call: Call): Promise<void> {
    const { via, key: idempotencyKey } = call
    const item = this.#itemOf(call)
    const attempt = async (): Promise<number> =>
      this.#kind === 'with effects'
        ? this.#listOn(via).with({ idempotencyKey }).add(item)
        : ((await this.#cluster.node(via).propose(item, { idempotencyKey })).result as number)
    const refusalOf = (error: unknown): 'refused' | Promise<undefined> =>
      error instanceof RefusedError && error.reason === 'idempotency-key-reused' ? 'refused' : timeout()
    // The calls of a crashed node never settle.
    const timeout = (): Promise<undefined> => this.#cluster.sleep(500).then(() => undefined)
    let outcome: number | 'refused' | undefined
    while (outcome === undefined) outcome = await Promise.race([attempt().catch(refusalOf), timeout()])
    this.#outcomes.push({ call, outcome })
  }

  async #compareWithModel(): Promise<void> {
    const [items = [], ...others] = (await Promise.all(
      hosts.map((id) =>
        this.#kind === 'with effects' ? this.#listOn(id).all() : this.#cluster.node(id).read(null),
      ),
    )) as string[][]
    expect(others).toEqual([items, items])
    // Exactly one command of each key has been applied.
    expect(items.map((item) => item.charAt(0)).sort()).toEqual([...this.#levels.keys()].sort())

    for (const { call, outcome } of this.#outcomes) {
      const position = items.findIndex((item) => item[0] === call.key) + 1
      const stored = items[position - 1]
      const hasSameCrc = call.variant !== 'other' && stored !== this.#itemOf({ ...call, variant: 'other' })
      const isRetry = stored === this.#itemOf(call) || (hasSameCrc && this.#levels.get(call.key) === 1)
      expect(outcome, JSON.stringify(call)).toBe(isRetry ? position : 'refused')
    }
  }
}

export function checkKeys(kind: MachineKind, numRuns: number): Promise<void> {
  return fc.assert(
    fc.property(steps, (plan) => new Run(kind).run(plan)),
    { numRuns },
  )
}
