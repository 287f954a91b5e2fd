/**
 * Exchanges reports with the other members, so that each member knows the state of all members, even without
 * a leader. A report is a summary of one member's state, such as its health and its applied index
 * (`MemberReport`).
 *
 * Once per election timeout, each member sends its report to each voter, and the leader also sends its report
 * to the learners. A response carries the responder's own report, and the latest report that the responder
 * has of each other member. The number of requests therefore grows with the number of members times the
 * number of voters, and the bytes that each voter sends grow with the square of the number of members.
 * Nothing is written to the log.
 */

import { invariant } from '../../../base/errors.ts'
import { settlesWithin } from '../../../common/time/async.ts'
import { isMember, memberIds } from '../../../core/conf-state.ts'
import type { NodeId } from '../../../core/types.ts'
import type { Config } from '../../runtime/config.ts'
import type { CoreHandle } from '../../runtime/core-handle.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Applier } from '../../state/applier.ts'
import {
  type MemberReport,
  type RelayedReport,
  type ReportResponse,
  withKnownValues,
} from '../rpc/member-report.ts'
import type { RpcClient } from '../rpc/rpc-client.ts'

type Options = Config<'id' | 'role' | 'zone' | 'clock' | 'electionTimeoutMs' | 'maxMessageBytes'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly core: Pick<CoreHandle, 'leader' | 'status'>
  readonly applier: Pick<Applier, 'index' | 'membership'>
  readonly rpc: RpcClient
}

/**
 * Receives a peer's report. If the report came in the response to a request of this node, `sentAt` is the
 * time of that request. If it came in the peer's own request, `sentAt` is `null`.
 */
type Listener = (peer: NodeId, report: MemberReport, sentAt: number | null) => void

/** What this node knows of another member. */
interface Known {
  /** The latest report, or `null` if neither this node nor its peers have had one. */
  readonly report: MemberReport | null
  /** The start of the member's silence: the time of `report`, or else when the wait for a first one began. */
  readonly silentSince: number
}

/**
 * The space that a response allows for each relayed report, to stay within `maxMessageBytes`. A report is
 * smaller than this, which leaves room for the responder's own report.
 */
const bytesPerRelayedReport = 800

export class Reports {
  readonly #options: Options
  readonly #parts: Parts
  readonly #providers: { [Name in keyof MemberReport]?: () => MemberReport[Name] } = {}
  readonly #listeners: Listener[] = []
  readonly #known = new Map<NodeId, Known>()
  /** The peers to which a request is in flight. */
  readonly #pending = new Set<NodeId>()
  /** The time of the next periodic exchange. */
  #dueAt = -Infinity

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * Registers the function that computes one field of this node's report. Each component of the node
   * registers the fields that it owns, as `health-check.ts` does for `health`.
   */
  provide<Name extends keyof MemberReport>(name: Name, provider: () => MemberReport[Name]): void {
    Object.assign(this.#providers, { [name]: provider })
  }

  /** Calls `listener` for each report that comes directly from a member. */
  onReceived(listener: Listener): void {
    this.#listeners.push(listener)
  }

  /** Returns the latest report of a member, which may be this node. */
  latest(id: NodeId): MemberReport | null {
    return id === this.#options.id ? this.#buildOwnReport() : (this.#known.get(id)?.report ?? null)
  }

  /**
   * Returns the time for which no member has had a report from `id`, as far as this node knows. A node that
   * starts adopts this time from its peers, so a member that stays dead is noticed even if the others are
   * restarted every few hours.
   */
  silenceMs(id: NodeId): number {
    const now = this.#options.clock.now()
    return now - (this.#known.get(id)?.silentSince ?? now)
  }

  /** Starts an exchange with each peer that has no exchange in flight. */
  refresh(): void {
    const { id: self, clock, electionTimeoutMs } = this.#options
    const { lifecycle, core, applier } = this.#parts
    if (!lifecycle.hasCore || !lifecycle.isServing) return
    const { confState } = applier.membership
    const now = clock.now()
    this.#dueAt = now + electionTimeoutMs
    for (const id of this.#known.keys()) if (!isMember(confState, id)) this.#known.delete(id)
    for (const id of memberIds(confState)) {
      if (id === self) continue
      this.#known.getOrInsert(id, { report: null, silentSince: now })
      const isRecipient = core.leader === self || !confState.learners.includes(id)
      if (isRecipient && !this.#pending.has(id)) void this.#exchange(id)
    }
  }

  /** Asks peers for new reports, and returns the reports that arrive within `timeoutMs`. */
  async poll(peers: readonly NodeId[], timeoutMs: number): Promise<ReadonlyMap<NodeId, MemberReport>> {
    const responses = new Map<NodeId, MemberReport>()
    const ask = async (peer: NodeId): Promise<void> => {
      const report = await this.#exchange(peer)
      if (report !== null) responses.set(peer, report)
    }
    await settlesWithin(this.#options.clock, timeoutMs, Promise.all(peers.map(ask)))
    return responses
  }

  /**
   * Sends a last report, whose health is `stopped`, so that the others can tell a graceful stop from a
   * failure.
   */
  async announceStop(liveness: { isDown(id: NodeId): boolean }): Promise<void> {
    const { lifecycle } = this.#parts
    if (lifecycle.hasStopped() || lifecycle.isRemoved || lifecycle.shutOut !== null) return
    const peers = [...this.#known.keys()].filter((id) => !liveness.isDown(id))
    await Promise.all(peers.map((id) => this.#exchange(id)))
  }

  hasStopped(id: NodeId): boolean {
    return this.latest(id)?.health === 'stopped'
  }

  onTimer(): void {
    if (this.#options.clock.now() >= this.#dueAt) this.refresh()
  }

  /** Records the report in a peer's request, and returns the response. */
  respond(peer: NodeId, report: MemberReport): ReportResponse {
    this.#receive(peer, withKnownValues(report), null)
    const now = this.#options.clock.now()
    const others = Array.from(this.#known, ([id, known]): RelayedReport => [
      id,
      Math.ceil(now - known.silentSince),
      // A relayed report omits `voters`. That list tells a lagging node of new voters, but is read only from
      // direct reports, and the lists would make the response grow with the square of the number of members.
      known.report && { ...known.report, voters: [] },
    ])
    const limit = Math.floor(this.#options.maxMessageBytes / bytesPerRelayedReport)
    // If not all reports fit, the members that have been silent for longest are left out.
    if (others.length > limit) others.sort(([, ageOfA], [, ageOfB]) => ageOfA - ageOfB)
    return { report: this.#buildOwnReport(), others: others.filter(([id]) => id !== peer).slice(0, limit) }
  }

  #buildOwnReport(): MemberReport {
    const { role, zone } = this.#options
    const { lifecycle, core, applier } = this.#parts
    const { failingLinks } = this.#providers
    return {
      role,
      zone,
      departure: lifecycle.departure,
      isAwaitingVote: lifecycle.state === 'awaiting-vote',
      applied: applier.index,
      commit: core.status().commit,
      voters: this.#provided('voters'),
      hasFoundSplit: this.#provided('hasFoundSplit'),
      hasLostDirectory: this.#provided('hasLostDirectory'),
      health: this.#provided('health'),
      lag: this.#provided('lag'),
      diskLatencyMs: this.#provided('diskLatencyMs'),
      isOverloaded: this.#provided('isOverloaded'),
      incarnation: this.#provided('incarnation'),
      wallTime: this.#provided('wallTime'),
      clockOffsetMs: this.#provided('clockOffsetMs'),
      elapsed: this.#provided('elapsed'),
      version: this.#provided('version'),
      allowedVersion: this.#provided('allowedVersion'),
      formatLevel: this.#provided('formatLevel'),
      packageVersion: this.#provided('packageVersion'),
      hasDiverged: this.#provided('hasDiverged'),
      createdAt: this.#provided('createdAt'),
      // This field is provided only if the node's owner, such as `openNode`, monitors its connections.
      ...(failingLinks && { failingLinks: failingLinks() }),
    }
  }

  /** Computes a field with the function that was registered with `provide`. */
  #provided<Name extends keyof MemberReport>(name: Name): MemberReport[Name] {
    const provider = this.#providers[name]
    invariant(provider !== undefined, 'each field of a report has a provider before the first report')
    return provider()
  }

  /** Returns the peer's report, or `null` if it does not respond. */
  async #exchange(peer: NodeId): Promise<MemberReport | null> {
    const { clock, electionTimeoutMs } = this.#options
    const { lifecycle, rpc } = this.#parts
    const sentAt = clock.now()
    this.#pending.add(peer)
    try {
      const request = { type: 'report', report: this.#buildOwnReport() } as const
      const response = await rpc.request(peer, request, 2 * electionTimeoutMs).catch(() => null)
      if (response === null || lifecycle.hasStopped()) return null
      for (const relayed of response.others) this.#mergeRelayed(relayed, sentAt)

      const report = withKnownValues(response.report)
      this.#receive(peer, report, sentAt)
      return report
    } catch (error) {
      lifecycle.fail(error)
      return null
    } finally {
      this.#pending.delete(peer)
    }
  }

  #receive(peer: NodeId, report: MemberReport, sentAt: number | null): void {
    if (!isMember(this.#parts.applier.membership.confState, peer)) return
    this.#known.set(peer, { report, silentSince: this.#options.clock.now() })
    for (const listener of this.#listeners) listener(peer, report, sentAt)
  }

  /**
   * Merges what a peer knows of a third member, `id`, into `#known`.
   *
   * `ageMs` is the length of that member's silence, which the peer has measured at an unknown moment between
   * `sentAt` and now. Members relay these ages back and forth, so an estimate that favored the peer's value
   * would drift further with each exchange. Both branches therefore use the estimate that favors this node's.
   */
  #mergeRelayed([id, ageMs, report]: RelayedReport, sentAt: number): void {
    const ours = this.#known.get(id)
    if (ours === undefined) return
    if (report === null) {
      // If neither node has a report, the longer silence wins. Counting back from now gives the shortest
      // possible silence, so relaying cannot inflate the silence of a new member.
      const silentSince = this.#options.clock.now() - ageMs
      if (ours.report === null && silentSince < ours.silentSince) this.#known.set(id, { report, silentSince })
    } else if (ours.report === null || sentAt - ageMs > ours.silentSince) {
      // The newer report wins. Counting back from `sentAt` gives the earliest possible time of the peer's
      // report, so relaying cannot make a dead member look alive.
      this.#known.set(id, { report: withKnownValues(report), silentSince: sentAt - ageMs })
    }
  }
}
