/** Runs RaftHosts on virtual time, connected by a MemNetwork. */

import { type Logger, MemNetwork, MemTransport, seededRandom } from 'quorate'
import { MemSharedStorage, RaftHost, type RaftHostOptions, type SharedStorage } from 'quorate/host'
import { invariants } from 'quorate/testing'
import { test } from 'vitest'
import { type VirtualClock, VirtualTime } from '../../src/sim/env/virtual-clock.ts'
import { ListMachine, type TestNode } from './driver-cluster.ts'

export type TestHost = RaftHost<unknown, unknown, unknown, unknown>
export type HostOptions = Partial<RaftHostOptions<unknown, unknown, unknown, unknown>> & {
  /** Another build of quorate. */
  readonly release?: { readonly RaftHost: typeof RaftHost } | undefined
}

/** The machine of one host. The storage and the logs outlive a process. */
interface Machine {
  storage: SharedStorage
  readonly logs: string[]
  clock: VirtualClock
  transport: MemTransport
  host: TestHost | null
}

/** Defines a test that runs on virtual time, with the default timeouts of one second. */
export function hostTest(title: string, body: (cluster: HostCluster) => Promise<void>): void {
  test(title, async () => {
    const cluster = new HostCluster()
    await cluster.time.settle(body(cluster), 600_000)
  })
}

export class HostCluster {
  readonly time = new VirtualTime()
  readonly network = new MemNetwork({
    schedule: (deliver) => this.time.scheduler.after(1000 * this.latencyMs, deliver),
  })
  readonly machines = new Map<string, Machine>()
  /** The one-way delay of the network. */
  latencyMs = 1
  /** The options of every later start. */
  options: HostOptions = {}
  readonly #clock = this.time.createClock()
  #starts = 0

  /** The running hosts. */
  get hosts(): TestHost[] {
    return [...this.machines.values()].flatMap(({ host }) =>
      host === null || host.health() === 'stopped' ? [] : [host],
    )
  }

  /** Starts the initial members a, b and c, and creates groups on them. */
  async bootstrap(groups: readonly string[] = []): Promise<[TestHost, TestHost, TestHost]> {
    const hosts = await Promise.all([this.start('a'), this.start('b'), this.start('c')])
    await Promise.all(groups.map((group) => hosts[0].createGroup(group)))
    await this.until(() => hosts.every((host) => host.health() === 'ready'))
    await this.quiesced()
    return hosts
  }

  async start(name: string, overrides: HostOptions = {}): Promise<TestHost> {
    const { release = { RaftHost }, ...options } = { ...this.options, ...overrides }
    const { storage = new MemSharedStorage(), logs = [] } = this.machines.get(name) ?? {}
    const clock = this.time.createClock()
    const transport = new MemTransport(this.network, { address: name })
    const machine: Machine = { storage, logs, clock, transport, host: null }
    this.machines.set(name, machine)
    const record: Logger['warn'] = ({ group }, message) => {
      logs.push(typeof group === 'string' ? `${group}: ${message}` : message)
    }
    machine.host = await release.RaftHost.start({
      name,
      members: { a: 'a', b: 'b', c: 'c' },
      storage,
      transport,
      clock,
      random: seededRandom(++this.#starts),
      logger: { info: () => {}, warn: record, error: record },
      raft: { invariants },
      stateMachine: () => new ListMachine(),
      ...options,
    })
    return machine.host
  }

  machine(name: string): Machine {
    return this.machines.get(name) as Machine
  }

  /** Ends a process without notice to its peers. */
  crash(name: string): void {
    const machine = this.machine(name)
    machine.clock.crash()
    void machine.transport.stop()
    machine.host = null
  }

  /** Drops all traffic between two hosts. */
  cut(a: string, b: string): void {
    this.network.cut(a, b)
    this.network.cut(b, a)
  }

  /** Returns the running replicas of a group. */
  replicas(group: string): TestNode[] {
    return this.hosts.flatMap((host) =>
      host.replicas().flatMap((replica) => (replica.group === group ? (replica.node ?? []) : [])),
    )
  }

  /** Returns the replica that leads the latest term. */
  leader(group: string): TestNode | undefined {
    const leaders = this.replicas(group).filter((node) => node.leader === node.id)
    return leaders.sort((a, b) => b.status().term - a.status().term)[0]
  }

  /** Waits until every replica has a leader and has quiesced. */
  quiesced(): Promise<void> {
    const isQuiesced = (host: TestHost): boolean => {
      const { quiesced, leaderless, moving } = host.metrics()
      const running = host.replicas().filter(({ state }) => state === 'running' || state === 'starting')
      return quiesced === running.length && leaderless + moving === 0
    }
    return this.sleep(200).then(() => this.until(() => this.hosts.every(isQuiesced)))
  }

  /** Returns the number of group messages that the running hosts have sent. */
  sentMessages(): number {
    return this.hosts
      .flatMap((host) => host.metrics().peers)
      .reduce((sum, peer) => sum + peer.sentMessages, 0)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.setTimer(ms, resolve))
  }

  async until(condition: () => boolean, limitMs = 30_000): Promise<void> {
    const deadline = this.time.now + limitMs
    while (!condition()) {
      if (this.time.now >= deadline) throw new Error(`Timed out after ${limitMs} ms: ${String(condition)}`)
      await this.sleep(20)
    }
  }
}

export function groupNames(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `g${i}`)
}
