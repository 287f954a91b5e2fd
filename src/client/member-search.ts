/**
 * Finds a member that can serve a client. As in RFC 8305, the attempts start one after the other and run in
 * parallel, and the first attempt that succeeds ends the rest. Each address is then retried independently, so
 * an address that drops packets delays no other address.
 *
 * The candidates are the addresses that the search dials. They have three origins, in order of priority:
 *
 * 1. Endpoints: what the client's `endpoints` resolve to. An endpoint may be a load balancer.
 * 2. Member addresses: what the members use among themselves, which may not work from here.
 * 3. Sources: the IP addresses from which members have connected to each other. They find a member that has
 *    moved while DNS still returns its former address.
 *
 * The last two come from the *previous* connection, which served the client before this search. A new client
 * has no previous connection, and therefore only endpoints.
 *
 * Three kinds of loop run until the search is over:
 *
 * - `#resolveRepeatedly` keeps `endpoints` up to date.
 * - `run` starts a `#dialRepeatedly` for each candidate that has none, `staggerMs` apart.
 * - `#dialRepeatedly` makes one attempt after the other at one address.
 *
 * Suppose that A is down, B has no leader yet, and C drops packets. A fails at once, and is dialed again
 * after a backoff. B responds that it is not ready, and its connection stays open. C is dialed again whenever
 * it has been silent for a while. Once B has a leader, its connection opens, and the search ends with that
 * one.
 */

import { RefusedError, withoutFix } from '../common/api/errors.ts'
import type { Log } from '../common/diagnostics/logger.ts'
import { type Deferred, deferred, settlesWithin } from '../common/time/async.ts'
import type { Clock } from '../common/time/clock.ts'
import type { Random } from '../core/random.ts'
import { type ClientTransport, electionGraceMs, MemberConnection } from './member-connection.ts'
import type { ChannelError, MemberSource, MemberStatus } from './protocol.ts'

export interface SearchOptions {
  readonly transport: ClientTransport
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

/**
 * What the latest attempt has found at an address.
 * - `pending`: nothing yet.
 * - `unreachable`: a failure that may pass, with no sign of the client's cluster.
 * - `rejection`: a permanent error.
 * - `own-cluster`: a member of the client's cluster that cannot serve the client now.
 * - `other-cluster`: a ready member of another cluster.
 */
type Finding = 'pending' | 'unreachable' | 'rejection' | 'own-cluster' | 'other-cluster'

/** One dial of an address. */
interface Attempt {
  readonly connection: MemberConnection
  /** Resolves once a member has responded that it cannot serve the client yet. */
  readonly responded: Promise<void>
  /** Resolves once the connection has opened or failed. */
  readonly ended: Promise<void>
}

/** The connection attempt delay of RFC 8305, section 5. */
const staggerMs = 250
/** How often the endpoints are resolved, and new candidates are dialed. */
const refreshMs = 1000
/** This many rounds of `run` log no warning, because a short search is normal during a failover. */
const quietRounds = 2

/** The wait after an attempt has failed. It doubles with each attempt. */
export const minBackoffMs = 50
const maxBackoffMs = 1000

/**
 * How long an attempt waits for a first response (see `#waitBeforeRedial`), and the factor by which that time
 * grows per attempt. `preferredSilence` applies to the addresses that `#isPreferred` selects.
 */
const preferredSilence = { initialMs: 1000, growth: 1.2 }
const otherSilence = { initialMs: 3000, growth: 2 }

/**
 * How long a member behind a load balancer gets to become ready before the balancer is dialed again. The time
 * doubles with each attempt. `urgentRedialMs` is for the member that has just failed (see `#redialMs`).
 */
const urgentRedialMs = 150
/** For any other member. It leaves time for an election (`electionGraceMs`), even if jitter halves it. */
const electionRedialMs = 3 * electionGraceMs
const maxRedialMs = 30_000

/** The findings that best explain a failing search, best first. `problem` prefers their errors. */
const informativeFindings: readonly Finding[] = ['other-cluster', 'rejection', 'own-cluster']

const priorities = { endpoint: 0, memberAddress: 1, source: 2 }

export class MemberSearch {
  /** Rejects if the client can never work again, or if every endpoint rejects a new client. */
  readonly found: Deferred<MemberConnection> = deferred()
  /** The most informative error so far. */
  problem: ChannelError | null
  /** The addresses that the endpoints have last resolved to. */
  endpoints: readonly string[]
  readonly #options: SearchOptions
  readonly #previous: MemberConnection | null
  /** Has an entry for each address for which `#dialRepeatedly` is running. */
  readonly #findings = new Map<string, Finding>()
  /** The connections of the pending attempts. */
  readonly #connections = new Set<MemberConnection>()
  /** Each function ends one wait early, so that no timer keeps the process running after the search. */
  readonly #waits = new Set<() => void>()
  #isOver = false

  constructor(options: SearchOptions, previous: MemberConnection | null, endpoints: readonly string[]) {
    this.#options = options
    this.#previous = previous
    this.endpoints = endpoints
    this.problem = previous?.error ?? null
  }

  async run(delayMs: number): Promise<void> {
    if (delayMs > 0) await this.#wait(delayMs)
    const resolved = deferred()
    void this.#resolveRepeatedly(resolved.resolve)
    // A name server that does not respond must not keep the client from the addresses that it knows.
    await (this.#previous === null ? resolved.promise : this.#wait(staggerMs, resolved.promise))
    for (let round = 1; !this.#isOver; round++) {
      for (const address of this.#candidatesInDialOrder()) {
        if (this.#findings.has(address)) continue
        // If the first attempt ends early, the next candidate need not wait.
        const attemptEnded = deferred()
        void this.#dialRepeatedly(address, attemptEnded.resolve)
        await this.#wait(staggerMs, attemptEnded.promise)
      }
      if (round > quietRounds && this.problem !== null)
        this.#options.log('warn', `this client is waiting for a member: ${withoutFix(this.problem)}`)
      await this.#wait(refreshMs)
    }
  }

  /** Stops the loops and ends the pending attempts. Rejects `found`, unless the search has succeeded. */
  end(error: Error): void {
    this.#isOver = true
    this.found.reject(error)
    for (const connection of this.#connections) connection.end(error)
    for (const endWait of this.#waits) endWait()
  }

  get #candidates(): string[] {
    // A source is not needed if the client's cluster responds at the member address (`recorded`).
    const sources = this.#sources.filter(({ recorded }) => this.#findings.get(recorded) !== 'own-cluster')
    return [...this.endpoints, ...this.#memberAddresses, ...sources.map(({ address }) => address)]
  }

  get #memberAddresses(): readonly string[] {
    return this.#previous?.status?.addresses ?? []
  }

  /**
   * A member does not know its own source, so the source at which the client found the previous member is
   * added here.
   */
  get #sources(): MemberSource[] {
    const sources = [this.#previous?.status?.sources ?? [], this.#previous?.source ?? []].flat()
    return sources.filter(({ address }) => this.#originOf(address) === 'source')
  }

  /** An address with several origins counts as the origin that is dialed first. */
  #originOf(address: string): keyof typeof priorities {
    if (this.endpoints.includes(address)) return 'endpoint'
    return this.#memberAddresses.includes(address) ? 'memberAddress' : 'source'
  }

  /**
   * Within one origin, the order is random, so that clients spread over the members. The previous address has
   * just failed, so it comes last within its origin.
   */
  #candidatesInDialOrder(): string[] {
    return [...new Set(this.#candidates)]
      .map((address) => ({
        address,
        priority: priorities[this.#originOf(address)],
        tieBreaker: address === this.#previous?.address ? Infinity : this.#options.random(),
      }))
      .sort((a, b) => a.priority - b.priority || a.tieBreaker - b.tieBreaker)
      .map(({ address }) => address)
  }

  async #resolveRepeatedly(onResolved: () => void): Promise<void> {
    while (!this.#isOver) {
      this.endpoints = await this.#options.transport.resolve()
      onResolved()
      await this.#wait(refreshMs)
    }
  }

  /**
   * Dials an address for as long as it is a candidate.
   *
   * A connection to a member that is not ready stays open. If hundreds of clients kept reconnecting instead,
   * their handshakes would keep the members from reaching each other, and the outage would never end.
   */
  async #dialRepeatedly(address: string, onAttemptEnded: () => void): Promise<void> {
    // The open connections to members that are not ready, by name. Behind a balancer there may be several.
    const notReady = new Map<string, MemberConnection>()

    this.#findings.set(address, 'pending')
    for (let retries = 0; !this.#isOver && this.#candidates.includes(address); retries++) {
      const attempt = this.#startAttempt(address, notReady, onAttemptEnded)
      await this.#waitBeforeRedial(attempt, retries)
    }
    this.#findings.delete(address)
  }

  #startAttempt(
    address: string,
    notReady: Map<string, MemberConnection>,
    onAttemptEnded: () => void,
  ): Attempt {
    const { transport, clock } = this.#options
    const source = this.#sources.find((one) => one.address === address)
    const connection = new MemberConnection(transport, clock, address, source)
    const responded = deferred()

    connection.onWaiting = (problem) => {
      // One connection to each member is enough, so the newer connection replaces the older.
      const { name } = connection.status as MemberStatus
      if (notReady.get(name) !== connection) notReady.get(name)?.end(problem)
      notReady.set(name, connection)
      this.#record(address, this.#isOwnCluster(connection) ? 'own-cluster' : 'unreachable', problem)
      responded.resolve()
    }
    const ended = this.#awaitOutcome(connection).then(onAttemptEnded)
    return { connection, responded: responded.promise, ended }
  }

  /**
   * Waits until the address of an attempt may be dialed again. The attempt may still be pending by then.
   * These waits follow each other, and each of the delays grows with `retries`:
   *
   * ```text
   * Wait                If                                 Lasts until                      At most
   * ------------------  ---------------------------------  -------------------------------  --------------
   * 1. For a response   always                             a response, or the attempt ends  `#silenceMs`
   * 2. For readiness    the address leads to one member    the attempt ends                 no limit
   *                     otherwise, a member has responded  the attempt ends                 `#redialMs`
   * 3. After a failure  the attempt has failed             the backoff has passed           `maxBackoffMs`
   * ```
   */
  async #waitBeforeRedial({ connection, responded, ended }: Attempt, retries: number): Promise<void> {
    const { address, source } = connection

    // 1. A balancer may have chosen a silent member, so the next attempt does not wait for a timeout.
    await this.#wait(this.#jittered(this.#silenceMs(address, retries)), Promise.race([ended, responded]))

    // 2. A member address or a source leads to one member, so a parallel attempt would gain nothing. Any
    // other address may be a balancer, which could choose a ready member next time.
    const { status } = connection
    const isMemberAddress = (status ?? this.#previous?.status)?.addresses.includes(address) === true
    if (isMemberAddress || source !== undefined) await ended
    else if (status !== null)
      await this.#wait(this.#jittered(this.#redialMs(address, status, retries)), ended)

    // 3. An address that fails at once would otherwise be dialed in a busy loop.
    if (connection.error !== null)
      await this.#wait(this.#jittered(Math.min(minBackoffMs * 2 ** retries, maxBackoffMs)))
  }

  /** Returns between half and all of `ms`, so that the clients of one lost member do not dial together. */
  #jittered(ms: number): number {
    const { random } = this.#options
    return ms * (0.5 + random() / 2)
  }

  #silenceMs(address: string, retries: number): number {
    const { initialMs, growth } = this.#isPreferred(address) ? preferredSilence : otherSilence
    return initialMs * growth ** retries
  }

  /**
   * Returns the time after which a balancer gets to choose again. A member that is not ready gets time for
   * an election, unless it is the one that the client has just left, at a preferred address.
   */
  #redialMs(address: string, { name }: MemberStatus, retries: number): number {
    const isUrgent = name === this.#previous?.status?.name && this.#isPreferred(address)
    return Math.min((isUrgent ? urgentRedialMs : electionRedialMs) * 2 ** retries, maxRedialMs)
  }

  /**
   * Returns whether an address gets the shorter waits: the only endpoint, or the previous connection's
   * address. With short waits for all addresses, slow handshakes would cause ever more handshakes.
   */
  #isPreferred(address: string): boolean {
    return this.endpoints.length === 1 || address === this.#previous?.address
  }

  /** Returns whether the member belongs to the cluster of the previous member. A new client accepts any. */
  #isOwnCluster({ status }: MemberConnection): boolean {
    return status !== null && status.clusterId === (this.#previous?.status ?? status).clusterId
  }

  async #awaitOutcome(connection: MemberConnection): Promise<void> {
    this.#connections.add(connection)
    await connection.opened.promise.catch(() => {})
    this.#connections.delete(connection)
    // The callback refers to this search, and so to the previous connection. If it stayed, each connection
    // would keep all earlier connections in memory.
    connection.onWaiting = null
    if (this.#isOver) return

    const { address, error, status } = connection
    const isOwn = this.#isOwnCluster(connection)
    // A new client reports a revocation as it reports any other rejection.
    if (error?.isRevocation === true && this.#previous !== null) {
      const problem = "The client's certificate has been revoked"
      return this.end(new RefusedError('revoked', problem, { cause: error }))
    }
    if (error?.isPermanent === true) return this.#record(address, 'rejection', error)
    if (error !== null) return this.#record(address, isOwn ? 'own-cluster' : 'unreachable', error)

    // The connection has opened.
    if (isOwn) {
      this.found.resolve(connection)
      return this.end(new RefusedError('aborted', 'Another member serves the client'))
    }

    // The locks and the data of another cluster are unrelated to the locks and the data that this client
    // has seen.
    const { name, clusterId: other } = status as MemberStatus
    const problem = `${name} belongs to the cluster ${other}, but this client has used ${this.#previous?.status?.clusterId}`
    const refusal = new RefusedError('cluster-replaced', problem)
    connection.end(refusal)
    this.#record(address, 'other-cluster', refusal)
  }

  #record(address: string, finding: Finding, error: Error): void {
    // An attempt can outlive its `#dialRepeatedly`. A new entry would make `run` skip the address.
    if (this.#findings.has(address)) this.#findings.set(address, finding)
    const findings = new Set(this.#candidates.map((one) => this.#findings.get(one) ?? 'pending'))
    const mostInformative = informativeFindings.find((one) => findings.has(one))
    if (mostInformative === undefined || mostInformative === finding) this.problem = error

    // Another cluster may have taken over just one address. The client's cluster counts as replaced only if
    // none of its members responds.
    const isReplaced =
      findings.has('other-cluster') && !findings.has('own-cluster') && !findings.has('pending')
    // A new client that every endpoint rejects is probably misconfigured, so waiting would not help.
    const isRejected = this.#previous === null && findings.size === 1 && findings.has('rejection')
    if (isReplaced || isRejected) this.end(this.problem as Error)
  }

  /** Waits for `ms` milliseconds, for `event`, or for the end of the search, whichever comes first. */
  async #wait(ms: number, event?: Promise<void>): Promise<void> {
    if (this.#isOver) return
    const { promise, resolve } = deferred()
    void event?.then(resolve)
    this.#waits.add(resolve)
    await settlesWithin(this.#options.clock, ms, promise)
    this.#waits.delete(resolve)
  }
}
