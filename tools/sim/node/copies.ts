/**
 * Starts copies of a member's disk: a clone on another computer, or an old image in place of the member. A
 * restore drill starts copies of all disks together.
 *
 * The checkers do not follow a copy. They would report a vote or an acknowledgment of it that the cluster
 * counts, because the member's real disk lacks it. To let a clone win, the two swap roles: the member
 * continues at a new address as the clone, and the copy later returns at the old one as the superseded
 * original.
 */

import { InvariantError } from '../../../src/base/errors.ts'
import type { RaftNodeOptions } from '../../../src/cluster/api/options.ts'
import { isSameCluster } from '../../../src/cluster/peers/identity/cluster-record.ts'
import { type Incarnation, outranks } from '../../../src/cluster/peers/identity/incarnation.ts'
import { RaftNode } from '../../../src/cluster/raft-node.ts'
import { memberIds, voterIds } from '../../../src/core/conf-state.ts'
import type { SimulatedFileSystem } from '../common/env/file-system.ts'
import type { Rng } from '../common/env/rng.ts'
import type { Computer } from './computer.ts'
import type { Deployment } from './deployment.ts'
import type { Disk } from './disk.ts'
import { injectRepeatedly } from './nemesis.ts'
import { computerOf, formatAddress, SimulatedTransport } from './transport.ts'
import { limitMs, toRandom, type World } from './world.ts'

export const copyCoverage: readonly string[] = [
  'shut out: a cold clone',
  'shut out: a hot clone',
  'shut out: a current clone',
  'shut out: a rolled-back disk',
  'shut out: a superseded original',
  'a restore drill',
]

type Kind =
  | 'a cold clone'
  | 'a hot clone'
  | 'a current clone'
  | 'a rolled-back disk'
  | 'a superseded original'

/** The place of a copy in the network. */
interface Place {
  readonly address: string
  readonly join: readonly string[]
  readonly isCutOffFrom?: (computer: number) => boolean
}

/** No other computer has this number, or one of those that a drill uses below it. */
const cloneNumber = 99
const opaque = { encode: () => new Uint8Array(), decode: () => null }
const stateMachine = { apply() {}, snapshot: () => new Uint8Array(1), restore() {} }

export class Copies {
  readonly #deployment: Deployment
  readonly #world: World
  /** The injection in progress. There is at most one. */
  #pending: Promise<void> | null = null

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#world = deployment.world
  }

  start(): void {
    const inject = (kind: Kind, rng: Rng): void => {
      const isOver = (): boolean => !this.#world.faults.isActive
      this.#pending ??= this.#inject(kind, rng, isOver)
        .catch((error: unknown) => this.#world.caught(error))
        .finally(() => (this.#pending = null))
    }
    injectRepeatedly(this.#world, {
      clone: (rng) =>
        inject(rng.pick(['a cold clone', 'a hot clone', 'a hot clone', 'a superseded original']), rng),
      oldDisk: (rng) => inject('a rolled-back disk', rng),
    })
  }

  /** Ends the fault phase, and waits until every computer runs on its own disk again. */
  async stop(): Promise<void> {
    this.#world.faults.stop()
    await this.#pending
  }

  /** In a healed cluster, the copy must be shut out, even if it has all of the member's data. */
  async check(): Promise<void> {
    const { config, rng: root, time } = this.#world
    if (config.faults.clone + config.faults.oldDisk === 0) return
    const rng = root.fork('copy')
    if (config.isNamed && rng.below(2) === 0) await this.#drill(rng)
    const deadline = time.now + limitMs
    await this.#inject(
      rng.pick([
        'a cold clone',
        'a cold clone',
        'a current clone',
        'a rolled-back disk',
        'a superseded original',
      ]),
      rng,
      () => time.now >= deadline,
      true,
    )
  }

  /**
   * Runs copies of all members, which may form a quorum of their own. The checkers report any effect on the
   * originals.
   */
  async #drill(rng: Rng): Promise<void> {
    const world = this.#world
    const members = this.#deployment.all.filter((one) => this.#peersOf(one).length > 0)
    if (members.length === 0) return
    world.note('copies of all members start')
    const join = members.map((_, i) => formatAddress(cloneNumber - i))
    const copies = members.map((computer, i) => {
      const place = { address: join[i] as string, join }
      return this.#starter(computer, computer.disk.files.durableCopy(), place, false, rng)()
    })
    await world.sleep(20 * world.config.node.electionTimeoutMs)
    for (const copy of copies) copy.kill()
    world.cover('a restore drill')
  }

  async #inject(kind: Kind, rng: Rng, isOver: () => boolean, isHealed = false): Promise<void> {
    const world = this.#world
    const { electionTimeoutMs } = world.config.node
    const candidates = this.#deployment.all.filter((one) => this.#peersOf(one).length > 0)
    if (candidates.length === 0) return
    const computer = rng.pick(candidates)
    // Initial members without a cluster must agree on each other's addresses.
    if (
      kind === 'a superseded original' &&
      (computer.name === undefined || this.#peersOf(computer).includes(null))
    )
      return
    const isInPlace = kind === 'a rolled-back disk'
    const address =
      isInPlace || kind === 'a superseded original' ? computer.address : formatAddress(cloneNumber)
    // The member must have been running for long enough to know that it is the original.
    if (kind === 'a current clone') await world.sleep(4 * electionTimeoutMs)
    if (kind === 'a superseded original') computer.port++
    if (
      kind === 'a cold clone' ||
      kind === 'a superseded original' ||
      (isInPlace && (isHealed || rng.below(2) === 0))
    )
      computer.kill('crash')
    const files = computer.disk.files.durableCopy()
    const copied = computer.disk.metadata
    if (copied?.incarnation === undefined) return
    const confState = computer.history?.confState
    const isOwnQuorum = confState !== undefined && voterIds(confState).every((id) => id === copied.node)
    world.note(`the disk of node ${computer.number} is copied`)
    // A member that has not heard of a later incarnation cannot tell the copy from a restart. That is a
    // documented limit.
    const next = { ...copied.incarnation, generation: copied.incarnation.generation + 1, startedAt: Infinity }
    const isOutranked = (incarnation: Incarnation): boolean => {
      const members = this.#peersOf(computer)
      return members.length > 0 && members.every((peer) => knowsLater(peer, copied.node, incarnation))
    }
    const mayStart = (): boolean => kind === 'a current clone' || isOutranked(next)
    await world.waitFor(() => isOver() || mayStart(), 20 * electionTimeoutMs)
    if (isOver() || !mayStart() || computer.disk.metadata?.storageId !== copied.storageId) return
    world.note(`${kind} of node ${computer.number} starts`)
    const peers = this.#peersOf(computer)
    const isAlone = peers.length > 0 && peers.every((peer) => peer === null)
    // Between equal data, the earlier start wins, and the checkers can follow only the member. Older data
    // must lose anyway.
    const isClockBehind = isOutranked({ ...next, startedAt: 0 }) && rng.below(2) === 0
    const join = this.#deployment.all.filter((one) => one !== computer).map((one) => one.address)
    // The same limit applies to a node that was evicted, or that joins later. The copy of a sole voter needs
    // no other member to replicate its entries to such a node. While the original runs, only a node that was
    // evicted after the copy was made is at risk, because a new member learns of the original when it joins.
    const wasEvicted = ({ disk: { metadata } }: Computer): boolean =>
      confState !== undefined &&
      memberIds(confState).some((id) => id === metadata?.node && !peers.some((peer) => peer?.node === id))
    const isCutOffFrom = (number: number): boolean => {
      const other = this.#deployment.all.find((one) => one.number === number && one !== computer)
      if (!isOwnQuorum || other === undefined || !(isInPlace || wasEvicted(other))) return false
      if (knowsLater(other.disk.metadata, copied.node, next)) return false
      world.exempt('copies: node could not have recognized the copy of a sole voter')
      return true
    }
    const start = this.#starter(computer, files, { address, join, isCutOffFrom }, isClockBehind, rng)
    if (isInPlace) {
      computer.isOff = true
      computer.kill('crash')
    }
    const first = start()
    const isShutOut = (): boolean => first.member?.health() === 'shut-out'
    const waitMs = isHealed ? limitMs : 10 * electionTimeoutMs
    await world.waitFor(() => isShutOut() || first.hasFailed || (isOver() && !isHealed), waitMs)
    const wasShutOut = isShutOut()
    // The operator may have stopped the member's whole cluster to end a split.
    const isClusterOff = this.#deployment.all.every((one) => one.history !== computer.history || one.isOff)
    first.kill()
    if (wasShutOut) {
      const second = start()
      await world.waitFor(() => second.member !== null || second.hasFailed)
      if (second.hasFailed) world.exempt('copies: copy failed instead of being shut out')
      else if (second.member?.health() !== 'shut-out')
        world.violated(
          'OneProcess',
          `${kind} of node ${computer.number} is no longer shut out after a restart`,
        )
      second.kill()
      world.cover(`shut out: ${kind}`)
    } else if (first.hasFailed) world.exempt('copies: copy failed instead of being shut out')
    else if (isAlone || isClusterOff) world.exempt('copies: no other member is left')
    else if (isHealed) world.violated('OneProcess', `${kind} of node ${computer.number} is not shut out`)
    // A replica that the orchestrator has deleted meanwhile must stay off. No new replica could find it
    // through the DNS name.
    if (!isInPlace || !computer.isListed) return
    world.note(`node ${computer.number} gets its own disk back`)
    computer.isOff = false
    computer.start()
  }

  /** Returns the stored metadata of the other members if the computer is ready, and otherwise nothing. */
  #peersOf(computer: Computer): readonly Disk['metadata'][] {
    const member = computer.running?.node
    const own = computer.disk.metadata
    if (member?.health() !== 'ready' || !own?.cluster) return []
    const { cluster } = own
    const stored = this.#deployment.all.map(({ disk }) => disk.metadata)
    return member
      .members()
      .filter(({ id }) => id !== own.node)
      .map(
        ({ id }) =>
          stored.find((one) => one?.node === id && one.cluster && isSameCluster(cluster, one.cluster)) ??
          null,
      )
  }

  /** Returns a function that starts a process on the copy. */
  #starter(
    computer: Computer,
    files: SimulatedFileSystem,
    { address, join, isCutOffFrom = () => false }: Place,
    isClockBehind: boolean,
    rng: Rng,
  ) {
    const world = this.#world
    const { wire, rollout } = this.#deployment
    const version = rollout.versionOf(rollout.releaseOf(computer.number))
    const { name, disk } = computer
    const number = computerOf(address)
    const history = computer.process?.history ?? null
    const observer = history && { history, identified() {}, sent() {}, mustIgnore() {} }
    const { node: id, incarnation } = disk.metadata as { node: number; incarnation: Incarnation }
    const log = (_: unknown, message: string): void =>
      world.log(() => `the copy of node ${computer.number}: ${message}`)
    return () => {
      const clock = world.time.createClock()
      clock.wallOffsetMs = isClockBehind
        ? -3_600_000
        : Math.max(0, incarnation.startedAt + 1 - clock.wallTime())
      const endpoint = { number, address, name, clock, rng, observer, isCutOffFrom }
      const transport = new SimulatedTransport(world, wire, endpoint)
      const options = {
        ...world.config.node,
        ...(name === undefined ? { id } : { name, join }),
        clock,
        transport,
        codecs: { command: opaque, result: opaque },
        random: toRandom(rng.fork('copy', rng.next())),
        logger: { info: log, warn: log, error: log },
      } satisfies Partial<RaftNodeOptions<unknown, unknown, void, never>>
      const process = {
        member: null as RaftNode<unknown, unknown> | null,
        hasFailed: false,
        kill(): void {
          clock.crash()
          files.crash()
          void transport.stop()
        },
      }
      const run = async (): Promise<void> => {
        const storage = await disk.openCopy(files)
        process.member = await RaftNode.start({
          ...options,
          storage,
          stateMachine: { ...stateMachine, version },
        })
        await process.member.stopped
      }
      // The copy may have a corrupt snapshot, and lacks the database of the application.
      run().catch((error: unknown) => {
        process.hasFailed = true
        log(null, String(error))
        if (error instanceof InvariantError) world.caught(error)
      })
      return process
    }
  }
}

/** Returns whether a node has stored an incarnation of `member` that outranks `incarnation`. */
function knowsLater(metadata: Disk['metadata'], member: number, incarnation: Incarnation): boolean {
  const seen = metadata?.peerIncarnations?.find(([id]) => id === member)
  return seen !== undefined && outranks(seen[1], incarnation)
}
