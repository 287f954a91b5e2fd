/**
 * Runs without faults in which clients offer more than the processors, a link or a disk can handle. The
 * clients do not wait for responses (open loop). The cluster must keep its leaders, stay responsive, and
 * recover once the load ends.
 *
 * One run in ten has nearly default options and one of these loads. Writes must be fast again one request
 * timeout after the load.
 *
 * - `slowApply`: commands take 20 or 40 ms, and ten times too many arrive. Reads succeed meanwhile, and
 *   writes succeed at 80 % of the capacity. `revoke` succeeds too, but may need one retry if reads are slow.
 * - `slowLink`: a follower returns over a link on which its backlog takes 2 or 12 seconds. It catches up, the
 *   backlog is sent less than 1.5 times, and the leader serves reads.
 * - `stalledDisk`: a follower's disk stalls during writes. The unwritten entries stay within their limit.
 *
 * After the load, random nodes call `propose`, `read` and `revoke`. Each call is made twice: once
 * undisturbed, and once while one random packet is lost or its connection is reset.
 */

import { OutcomeUnknownError, refusalReason } from '../../../src/common/api/errors.ts'
import { type Clients, isCallFailure } from './clients.ts'
import type { RunningProcess } from './computer.ts'
import type { LoadKind } from './config.ts'
import type { Deployment } from './deployment.ts'
import { checkFailover } from './failover.ts'
import { probe } from './observed-machine.ts'
import { checkSingleLosses } from './single-loss.ts'
import type { World } from './world.ts'

const loadMs = 4_000
const commandBytes = 2_000

export class Load {
  readonly #deployment: Deployment
  readonly #clients: Clients
  readonly #world: World
  readonly #timeoutMs: number
  #succeeded = 0
  #slowestReadMs = 0

  constructor(deployment: Deployment, clients: Clients) {
    this.#deployment = deployment
    this.#clients = clients
    this.#world = deployment.world
    this.#timeoutMs = deployment.world.config.node.timeoutMs as number
  }

  async run(kind: LoadKind): Promise<void> {
    const deployment = this.#deployment
    const world = this.#world
    const { voters, node } = world.config
    const isReady = (): boolean =>
      deployment.running.length >= Math.min(voters, 3) &&
      deployment.running.every((one) => one.node.health() === 'ready')
    if (!(await world.waitFor(isReady))) world.violated('Liveness', 'the cluster does not become ready')
    await world.sleep(2 * node.electionTimeoutMs)
    const term = (): number | undefined => deployment.leaders[0]?.node.status().term
    const termBefore = term()
    if (kind === 'slowApply') await this.#overloadApply()
    else if (voters >= 3) await (kind === 'slowLink' ? this.#catchUp() : this.#stallDisk())
    await world.sleep(this.#timeoutMs)
    const startedAt = world.time.now
    for (const target of deployment.running)
      this.#require(await this.#write(target), `node ${target.number} accepts no write after the load`)
    this.#require(
      world.time.now - startedAt < 2 * node.electionTimeoutMs,
      'writes are still slow after the load',
    )
    this.#require(term() === termBefore, `the term of the leader has changed from ${termBefore} to ${term()}`)
    world.cover(`recovered from load: ${kind}`)
    await checkSingleLosses(deployment, this.#clients)
    await checkFailover(deployment, (target) => this.#write(target))
  }

  /** Offers ten times as many commands as `apply` can execute, to one node or to all. */
  async #overloadApply(): Promise<void> {
    const { config, rng: root } = this.#world
    const rng = root.fork('load')
    const { running, leaders } = this.#deployment
    const targets = rng.pick([running, leaders, [rng.pick(running)]])
    await Promise.all([
      this.#offer(config.applyMs / 10, () => this.#write(rng.pick(targets))),
      this.#offer(200, () => this.#read(rng.pick(running))),
      this.#offer(loadMs / 2, (i) => this.#revoke(rng.pick(running), `unused-${i}`)),
    ])
    const capacity = Math.floor(loadMs / config.applyMs)
    this.#require(
      this.#succeeded >= 0.8 * capacity,
      `${this.#succeeded} writes succeeded, with a capacity of ${capacity}`,
    )
  }

  /** A follower that was down receives its backlog over a slow link, while the leader serves reads. */
  async #catchUp(): Promise<void> {
    const { world, wire, running, leaders } = this.#deployment
    const leader = leaders[0] as RunningProcess
    const { number, computer } = running.find((one) => one !== leader) as RunningProcess
    computer.isOff = true
    computer.kill('crash')
    await this.#offer(loadMs / 50, () => this.#write(leader, commandBytes))
    const backlog = this.#succeeded * commandBytes
    const transferMs = world.rng.fork('load').pick([2_000, 12_000])
    const link = wire.throttle(number, backlog / transferMs)
    computer.isOff = false
    computer.start()
    const position = leader.machine.committedPosition
    const hasCaughtUp = (): boolean =>
      computer.running !== null && computer.running.machine.committedPosition >= position
    // The loss of a message from the downtime may be reported late. `TransportHandler.unreachable` does not
    // say which one it was, so the leader must repeat what is unacknowledged, as in etcd/raft. Nothing that
    // it sends later may be repeated.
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
    if (resentBytes() > 0) world.exempt('load: backlog resent after a reported loss')
    this.#require(isInTime, `node ${number} does not receive a backlog that takes ${transferMs} ms`)
  }

  /** The disk of a follower stalls. The entries that wait for it must stay within a limit. */
  async #stallDisk(): Promise<void> {
    const { world, running, leaders } = this.#deployment
    const leader = leaders[0] as RunningProcess
    const { number, node, computer } = running.find((one) => one !== leader) as RunningProcess
    const before = node.status().lastIndex
    computer.disk.stall(2 * loadMs)
    await this.#offer(loadMs / 100, () => this.#write(leader, commandBytes))
    const bytes = (node.status().lastIndex - before) * commandBytes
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

  async #write(target: RunningProcess, size = 0): Promise<boolean> {
    const isApplied = await this.#clients.proposeOnce(target, {
      key: 0,
      amount: 1,
      padding: 'x'.repeat(size),
    })
    if (isApplied) this.#succeeded++
    return isApplied
  }

  async #read(target: RunningProcess): Promise<void> {
    const { time } = this.#world
    const startedAt = time.now
    await this.#serve(target, 'read()', ({ node }) => node.read({ query: probe, floors: new Map() }))
    this.#slowestReadMs = Math.max(this.#slowestReadMs, time.now - startedAt)
  }

  /**
   * A read waits for the backlog once. A membership change waits for it twice, before it is planned and
   * after it is appended, and then for the voters. A timeout is accepted only if the reads explain it.
   */
  async #revoke(target: RunningProcess, name: string): Promise<void> {
    const { time } = this.#world
    const timeoutMs = this.#timeoutMs
    const revoke = (): Promise<void> => target.node.revoke(name, { timeoutMs })
    const startedAt = time.now
    try {
      await target.call('revoke()', timeoutMs, revoke)
    } catch (error) {
      if (!isCallFailure(error)) throw error
      // The leader gives up on a forwarded change after 90 % of the timeout.
      const hasTimedOut =
        (error instanceof OutcomeUnknownError || refusalReason(error) === 'timeout') &&
        time.now - startedAt >= 0.9 * timeoutMs
      this.#require(
        hasTimedOut && 3 * this.#slowestReadMs >= timeoutMs,
        `revoke() on node ${target.number} failed, with reads of up to ${Math.round(this.#slowestReadMs)} ms: ${(error as Error).message}`,
      )
      this.#world.exempt('load: revoke() retried behind a backlog')
      await this.#serve(target, 'the retry of revoke()', revoke)
    }
  }

  async #serve(
    target: RunningProcess,
    name: string,
    call: (target: RunningProcess) => Promise<unknown>,
  ): Promise<void> {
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
