/** Tracks the progress of all members on the leader, and computes quorums over it. */

import { memberIds } from '../conf-state.ts'
import { type JointConfig, jointIndex } from '../quorum/joint.ts'
import { type ConfState, emptyArray, type LogIndex, type NodeId } from '../types.ts'
import { type InflightLimits, Progress } from './progress.ts'

/** One {@link Progress} per member of the configuration. */
export class ProgressMap {
  readonly #limits: InflightLimits
  readonly #byId = new Map<NodeId, Progress>()
  readonly #withSessions: boolean
  #lastSession = 0
  #all: readonly Progress[] = []
  #voters: JointConfig<Progress> = { incoming: emptyArray, outgoing: emptyArray }

  /**
   * @param next - the index at which probing starts (§5.3)
   * @param withSessions - whether to give each Progress a replication session ID
   */
  constructor(config: ConfState, next: LogIndex, limits: InflightLimits, withSessions: boolean) {
    this.#limits = limits
    this.#withSessions = withSessions
    // No member has responded in this term yet.
    this.reconfigure(config, new Set(), next, false)
  }

  /** All members, ordered by ID so that messages are sent in a deterministic order. */
  get all(): readonly Progress[] {
    return this.#all
  }

  get(id: NodeId): Progress | undefined {
    return this.#byId.get(id)
  }

  /**
   * Switches to a new configuration. Existing members keep their progress unless they are in `fresh`.
   * @param next - the index at which probing of a new member starts
   * @param recentActive - whether new members start as active, which gives them time to respond
   */
  reconfigure(config: ConfState, fresh: ReadonlySet<NodeId>, next: LogIndex, recentActive: boolean): void {
    const members = memberIds(config)
    for (const id of this.#byId.keys()) if (!members.includes(id)) this.#byId.delete(id)
    for (const id of members) {
      if (fresh.has(id) || !this.#byId.has(id)) {
        this.#byId.set(
          id,
          new Progress(id, next, this.#withSessions ? ++this.#lastSession : null, recentActive, this.#limits),
        )
      }
    }
    this.#all = this.#list(members)
    this.#voters = { incoming: this.#list(config.voters), outgoing: this.#list(config.votersOutgoing) }
    for (const progress of this.#all) progress.isLearner = config.learners.includes(progress.id)
  }

  /** Returns the highest index that a quorum has persisted (§5.3, thesis §4.3). */
  majorityMatch(): LogIndex {
    return this.majorityOf(matchOf)
  }

  /** Returns whether a quorum has responded since the last check. */
  quorumActive(): boolean {
    return this.majorityOf(activeOf) > 0
  }

  /** Returns the highest value that a quorum of voters has reached. */
  majorityOf(valueOf: (voter: Progress) => number): number {
    return jointIndex(this.#voters, valueOf)
  }

  #list(ids: readonly NodeId[]): readonly Progress[] {
    return ids.map((id) => this.#byId.get(id) as Progress)
  }
}

const matchOf = ({ match }: Progress): number => match
const activeOf = ({ recentActive }: Progress): number => Number(recentActive)
