/**
 * Runs without faults in which clients offer more than the processors, a link or a disk can handle. The clients do not wait
 * for responses (open loop). The cluster must keep its leaders, stay responsive, and recover once the load ends.
 */

import { type Cluster, isCallFailure, type Target } from './clients.ts'
import type { Computer, Deployment } from './computer.ts'
import type { LoadKind } from './config.ts'
import { probe } from './observed-machine.ts'
import { checkSingleLosses } from './single-loss.ts'
import type { World } from './world.ts'

const loadMs = 4_000
const commandBytes = 2_000

export class Load {
  readonly #deployment: Deployment
  readonly #world: World
  readonly #timeoutMs: number
  #clusters: readonly Cluster[] = []
  #succeeded = 0

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#world = deployment.world
    this.#timeoutMs = deployment.world.config.node.timeoutMs as number
  }

  /** @param clusters - returns the clusters that exist so far */
  async run(kind: LoadKind, clusters: () => readonly Cluster[]): Promise<void> {
    const world = this.#world
    const { groups, voters, node } = world.config
    const isReady = ({ running }: Cluster): boolean =>
      running.length >= Math.min(voters, 3) && running.every((one) => one.node.health() === 'ready')
    if (!(await world.waitFor(() => clusters().filter(isReady).length === Math.max(1, groups), 30_000)))
      world.violated('Liveness', 'the cluster does not become ready')
    await world.sleep(2 * node.electionTimeoutMs)
    this.#clusters = clusters()
    // The other groups would lose their leaders together with the follower.
    if (kind === 'slowLink' || kind === 'stalledDisk')
      this.#clusters = this.#clusters.filter(
        ({ leaders }, _, [first]) => leaders[0]?.number === first?.leaders[0]?.number,
      )
    const leaders = (): string => this.#clusters.map((one) => one.leaders[0]?.node.status().term).join()
    const before = leaders()
    if (kind === 'slowApply') await this.#overloadApply()
    else if (kind === 'manyGroups') await this.#overloadHosts()
    else if (voters >= 3) await (kind === 'slowLink' ? this.#catchUp() : this.#stallDisk())
    await world.sleep(this.#timeoutMs)
    const startedAt = world.time.now
    for (const cluster of this.#clusters.slice(0, 2))
      for (const target of cluster.running)
        this.#require(
          await this.#write(cluster, target),
          `node ${target.number} accepts no write after the load`,
        )
    this.#require(
      world.time.now - startedAt < 2 * node.electionTimeoutMs,
      'writes are still slow after the load',
    )
    this.#require(
      leaders() === before,
      `the terms of the leaders have changed from ${before} to ${leaders()}`,
    )
    world.cover(`recovered from load: ${kind}`)
    await checkSingleLosses(this.#deployment, this.#clusters[0] as Cluster)
  }

  /** Offers ten times as many commands as `apply` can execute, to one node or to all. */
  async #overloadApply(): Promise<void> {
    const { config, rng: root } = this.#world
    const rng = root.fork('load')
    const [cluster] = this.#clusters as [Cluster]
    const targets = rng.pick([cluster.running, cluster.leaders, [rng.pick(cluster.running)]])
    const timeoutMs = this.#timeoutMs
    const revoke = ({ number }: Target, name: string): Promise<void> =>
      (this.#deployment.all[number - 1] as Computer).process?.service?.revoke(name, {
        timeoutMs,
      }) as Promise<void>
    await Promise.all([
      this.#offer(config.applyMs / 10, () => this.#write(cluster, rng.pick(targets))),
      this.#offer(200, () => this.#read(rng.pick(cluster.running))),
      this.#offer(loadMs / 2, (i) =>
        this.#serve(rng.pick(cluster.running), 'revoke()', (target) => revoke(target, `unused-${i}`)),
      ),
    ])
    const capacity = Math.floor(loadMs / config.applyMs)
    this.#require(
      this.#succeeded >= 0.8 * capacity,
      `${this.#succeeded} writes succeeded, with a capacity of ${capacity}`,
    )
  }

  /** Writes to all groups at once, repeatedly. The hosts have time for that, but not for heartbeats in every group. */
  async #overloadHosts(): Promise<void> {
    const clusters = this.#clusters
    let messages = 0
    let isOverloaded = true
    for (const { node, clock } of clusters.flatMap(({ running }) => running))
      node.on('messageReceived', () => {
        if (!isOverloaded) return
        messages++
        clock.advance(150 / clusters.length)
      })
    await this.#offer(loadMs / 2, async () => {
      const results = await Promise.all(clusters.map((one) => this.#write(one, one.running[0] as Target)))
      const failed = results.filter((isApplied) => !isApplied).length
      this.#require(failed === 0, `the writes to ${failed} of ${clusters.length} groups failed`)
    })
    isOverloaded = false
    // A write takes up to three round trips to each follower: for its entry, its commit index and a heartbeat.
    this.#require(messages <= 16 * this.#succeeded, `${this.#succeeded} writes took ${messages} messages`)
  }

  /** A follower that was down receives its backlog over a slow link, while the leader serves reads. */
  async #catchUp(): Promise<void> {
    const { world, wire, all } = this.#deployment
    const [cluster] = this.#clusters as [Cluster]
    const [leader] = cluster.leaders as [Target]
    const { number } = cluster.running.find((one) => one !== leader) as Target
    const computer = all[number - 1] as Computer
    computer.isOff = true
    computer.kill('crash')
    await this.#offer(loadMs / 50, () => this.#write(cluster, leader, commandBytes))
    const backlog = this.#succeeded * commandBytes
    const transferMs = world.rng.fork('load').pick([2_000, 12_000])
    const link = wire.throttle(number, backlog / transferMs)
    computer.isOff = false
    computer.start()
    const position = leader.machine.committedPosition
    const hasCaughtUp = (): boolean =>
      cluster.running.some((one) => one.number === number && one.machine.committedPosition >= position)
    // The loss of a message from the downtime may be reported late. `TransportHandler.unreachable` does not say which one it
    // was, so the leader must repeat what is unacknowledged, as in etcd/raft. Nothing that it sends later may be repeated.
    const resentBytes = (): number => Math.min(link.suspectBytes, backlog)
    const [isInTime] = await Promise.all([
      world
        .waitFor(hasCaughtUp, 1.5 * transferMs + this.#timeoutMs)
        .then((isDone) => isDone || world.waitFor(hasCaughtUp, resentBytes() / link.bytesPerMs)),
      this.#offer(50, () => this.#read(leader)),
    ])
    this.#require(
      link.bulkBytes < 1.5 * backlog + resentBytes(),
      `${link.bulkBytes} bytes were sent for a backlog of ${backlog}`,
    )
    this.#require(isInTime, `node ${number} does not receive a backlog that takes ${transferMs} ms`)
  }

  /** The disk of a follower stalls. The entries that wait for it must stay within a limit for the whole process. */
  async #stallDisk(): Promise<void> {
    const { world, all } = this.#deployment
    const { number } = (this.#clusters[0] as Cluster).running.find(
      ({ node }) => node.leader !== node.id,
    ) as Target
    const clusters = this.#clusters
    const followers = clusters.flatMap(({ running }) => running.filter((one) => one.number === number))
    const entries = (): number => followers.reduce((sum, { node }) => sum + node.status().lastIndex, 0)
    const before = entries()
    const { disk } = all[number - 1] as Computer
    disk.stall(2 * loadMs)
    await this.#offer(loadMs / 100, (i) => {
      const cluster = clusters[i % clusters.length] as Cluster
      return this.#write(cluster, cluster.leaders[0] as Target, commandBytes)
    })
    const bytes = (entries() - before) * commandBytes
    this.#require(
      bytes < 2 * world.config.limits.maxUnwrittenBytes,
      `node ${number} holds ${bytes} unwritten bytes`,
    )
    await world.sleep(loadMs)
  }

  /** Starts a call every `intervalMs` while the load lasts, and then waits for all of them. */
  async #offer(intervalMs: number, call: (i: number) => Promise<unknown>): Promise<void> {
    const count = Math.ceil(loadMs / intervalMs)
    await Promise.all(
      Array.from({ length: count }, (_, i) => this.#world.sleep(i * intervalMs).then(() => call(i))),
    )
  }

  async #write({ clients }: Cluster, target: Target, size = 0): Promise<boolean> {
    const isApplied = await clients.proposeOnce(target, { key: 0, amount: 1, padding: 'x'.repeat(size) })
    if (isApplied) this.#succeeded++
    return isApplied
  }

  #read(target: Target): Promise<void> {
    return this.#serve(target, 'read()', ({ node }) => node.read({ query: probe, floors: new Map() }))
  }

  async #serve(target: Target, name: string, call: (target: Target) => Promise<unknown>): Promise<void> {
    await target
      .call(name, this.#timeoutMs, () => call(target))
      .catch((error: unknown) => {
        if (!isCallFailure(error)) throw error
        this.#require(false, `${name} on node ${target.number} failed: ${(error as Error).message}`)
      })
  }

  #require(condition: boolean, problem: string): void {
    if (!condition) this.#world.violated('Overload', problem)
  }
}
