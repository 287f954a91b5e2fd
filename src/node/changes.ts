/** Changes of the membership and of the leader, as a leader carries them out for whoever asks (thesis §3.10, thesis §4.2, thesis §4.3). */

import { isJoint, isMember } from '../core/conf-state.ts'
import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId } from '../core/types.ts'
import type { Outcome } from './applier.ts'
import type { Call } from './call.ts'
import type { Engine } from './engine.ts'
import {
  IncompleteChangeError,
  OutcomeUnknownError,
  RefusedError,
  type RefusalReason,
  withoutFix,
} from './errors.ts'
import { checkChange, type MembershipChange, type Step, stepsOf } from './membership.ts'
import { passing } from './passing.ts'
import type { Requests } from './requests.ts'
import { bestSuccessor } from './successor.ts'

/** A membership, and the index of the change that has made it. */
type Reached = Pick<Status, 'confState' | 'confIndex'>

/** Carries out one change at a time. */
export class Changes<Command, Result, Query, QueryResult> {
  readonly #engine: Engine<Command, Result, Query, QueryResult>
  readonly #requests: Requests<Command, Result, Query, QueryResult>
  #isChanging = false

  constructor(
    engine: Engine<Command, Result, Query, QueryResult>,
    requests: Requests<Command, Result, Query, QueryResult>,
  ) {
    this.#engine = engine
    this.#requests = requests
  }

  /** Makes the change, whoever leads, and goes on with it if leadership changes between two of its steps. */
  async change(change: MembershipChange, expectedConfIndex: LogIndex | null, call: Call): Promise<ConfState> {
    checkChange(change)
    let begun: IncompleteChangeError | null = null
    let isMadeHere = true as boolean
    for (;;) {
      // Whoever has changed something else meanwhile is not overruled.
      const expected: LogIndex | null = begun?.confIndex ?? expectedConfIndex
      try {
        // A leader that stops has answered, and is not asked again while its connections end.
        if (begun !== null) await this.#requests.pause(call, 'No leader has accepted the request')
        const confState = await this.#requests.onLeader<ConfState>(
          call,
          () => {
            isMadeHere = false
            return { type: 'changeMembership', change, expectedConfIndex: expected, timeoutMs: call.share }
          },
          () => {
            isMadeHere = true
            return this.changeHere(change, expected, call)
          },
        )
        if (!isMadeHere && isMember(confState, this.#engine.options.id)) await this.#heard(call)
        return confState
      } catch (error) {
        if (error instanceof IncompleteChangeError && passing.has(error.reason)) begun = error
        else if (begun !== null && error instanceof RefusedError) throw incomplete(error, begun)
        else throw error
      }
    }
  }

  /**
   * On the leader: makes the change, all steps of it.
   * @param expectedConfIndex - only if the membership is still the one of this index: status().confIndex
   * @returns the membership then; null if this node does not lead (any more), and nothing has happened
   */
  async changeHere(
    change: MembershipChange,
    expectedConfIndex: LogIndex | null,
    call: Call,
  ): Promise<ConfState | null> {
    const { raw } = this.#engine
    if (this.#isChanging)
      throw this.#refusal('conf-change-in-progress', 'Another membership change is in progress')
    this.#isChanging = true
    try {
      // Who has just been elected may not have applied yet what was decided before (§8).
      const index = await call.before(this.#requests.askIndex(true), 'No leader has accepted the request')
      if (index === null) return null
      await this.#requests.applied(index, call)
      if (!(await this.#settled(call))) return null
      if (expectedConfIndex !== null) this.#checkUnchanged(expectedConfIndex)
      return (await this.#takeAll(stepsOf(change, raw.status().confState, this.#engine.addresses), call))
        ? raw.status().confState
        : null
    } finally {
      this.#isChanging = false
    }
  }

  /** On the leader: hands leadership over. Null if this node does not lead. */
  async transferHere(target: NodeId | null, call: Call): Promise<NodeId | null> {
    const { raw, options } = this.#engine
    const patience = options.now() + options.electionTimeoutMs
    const successor = (): NodeId | null => target ?? bestSuccessor(raw.status())
    // Who has just been elected has heard from nobody yet.
    await this.#until(
      () => successor() !== null || raw.status().role !== 'leader' || options.now() >= patience,
      call,
      'No other voter is active',
    )
    const chosen = successor()
    if (raw.status().role !== 'leader') return null
    if (chosen === null) throw this.#refusal('invalid-transferee', 'No other voter is active')
    if (chosen === options.id) return chosen
    const { refused } = raw.transferLeadership(chosen)
    if (refused === 'no-leader') return null
    if (refused !== undefined && refused !== 'in-progress')
      throw this.#refusal('invalid-transferee', `Node ${chosen} cannot become leader: ${refused}`)
    this.#engine.wake()
    // The core gives up by itself after an election timeout. A leader that has just been asked for its vote leads no more,
    // and has no transferee; the engine says so one Ready later.
    await this.#until(
      () => {
        const { leader, transferee } = raw.status()
        return leader !== null && leader === this.#engine.leader && transferee === null
      },
      call,
      `Leadership transfer to node ${chosen} has not completed`,
    )
    if (this.#engine.leader === chosen) return chosen
    throw this.#refusal('timeout', `Leadership transfer to node ${chosen} timed out`)
  }

  /**
   * False if nothing has happened, since this node does not lead (any more).
   * @throws IncompleteChangeError if some of them are in force, and no more will be
   */
  async #takeAll(steps: readonly Step[], call: Call): Promise<boolean> {
    const before: Reached = this.#engine.status()
    let reached = before
    try {
      for (const step of steps) {
        const next = await this.#take(step, reached.confIndex, call)
        if (next === null && reached === before) return false
        reached = next ?? reached
        if (next === null || !(await this.#settled(call)))
          throw new RefusedError('leadership-lost', 'Leadership was lost')
      }
    } catch (error) {
      // Who is refused may rely on it that nothing has happened.
      if (reached === before || !(error instanceof RefusedError)) throw error
      // What others have decided since is not what this has come to.
      const now = this.#engine.status()
      throw incomplete(error, now.confIndex === reached.confIndex ? now : reached)
    }
    return true
  }

  /**
   * @param from - the index of the membership that it is meant for
   * @returns what it has come to; null if it is in no log that lasts, since this node does not lead (any more)
   */
  async #take(step: Step, from: LogIndex, call: Call): Promise<Reached | null> {
    for (const learner of step.after) await this.#caughtUp(learner, call)
    await this.#quorumIsThere(step, call)
    this.#checkUnchanged(from)
    const { index, term, refused } = this.#engine.raw.proposeConfChange(step.proposal)
    if (refused !== undefined)
      throw this.#refusal(
        refused === 'conf-change-in-progress' ? 'conf-change-in-progress' : 'invalid-conf-change',
        `The change was refused: ${refused}`,
      )
    if (index === undefined) return null
    this.#engine.wake()
    const outcome = await call.after(
      new Promise<Outcome<Result> | 'lost' | null>((resolve) => {
        this.#engine.proposals.await(index, term, resolve)
      }),
      `The change was appended at index ${index}`,
    )
    if (outcome === 'lost') return null
    if (outcome?.type === 'membership') return { confState: outcome.confState, confIndex: index }
    if (outcome?.type === 'impossible') throw this.#refusal('invalid-conf-change', outcome.why)
    throw new OutcomeUnknownError(
      `The change at index ${index} has an unknown outcome: a snapshot replaced its entry`,
    )
  }

  /** Whoever has decided something else meanwhile is not overruled. */
  #checkUnchanged(from: LogIndex): void {
    const { index } = this.#engine.lastChange
    if (index === from) return
    throw this.#refusal('membership-changed', `Expected configuration index ${from}, but it is ${index}`)
  }

  /**
   * A joint configuration ends by itself: only then the next change is possible, and this one is done (thesis §4.3).
   * @returns false if this node does not lead any more: nobody need tell it then, if it has been removed
   */
  async #settled(call: Call): Promise<boolean> {
    const { raw } = this.#engine
    const isOver = (): boolean => !isJoint(raw.status().confState)
    const what = 'Another membership change is in progress'
    await this.#until(() => isOver() || raw.status().role !== 'leader', call, what)
    return isOver()
  }

  /**
   * Until this node has read of a change that another one has made. Who hears that it is done may stop those who have left; and without
   * them nobody could be elected, if none of those who stay knew yet that they need not be asked.
   */
  async #heard(call: Call): Promise<void> {
    try {
      await this.#requests.applied(await this.#requests.readIndex(call, true), call)
    } catch (cause) {
      throw new OutcomeUnknownError('The change is committed, but this node has not applied it', cause)
    }
  }

  /**
   * In rounds (thesis §4.2.1): each is over when the learner has all that was there at its beginning. What has come in during one that was
   * shorter than an election timeout comes while the change is being committed, however much that is.
   */
  async #caughtUp(learner: NodeId, call: Call): Promise<void> {
    const { raw, options } = this.#engine
    let goal = raw.status().lastIndex
    let since = options.now()
    const isClose = (): boolean => {
      const { role, progress, lastIndex } = raw.status()
      if (role !== 'leader') return true // and then the proposal is not taken
      const match = progress.find(({ id }) => id === learner)?.match
      // Who is no member never will: nor need other changes wait for that.
      if (match === undefined) throw this.#refusal('invalid-conf-change', `Node ${learner} is not a member`)
      if (match < goal) return false
      const wasShort = options.now() - since < options.electionTimeoutMs
      goal = lastIndex
      since = options.now()
      return wasShort
    }
    try {
      await this.#until(isClose, call, `Node ${learner} is catching up`)
    } catch (error) {
      // This node stops, and the next leader may go on; or the learner is gone.
      if (!(error instanceof RefusedError) || !['timeout', 'aborted'].includes(error.reason)) throw error
      throw this.#refusal('learner-behind', `Node ${learner} did not catch up in time`, error)
    }
  }

  /** A membership of which no majority is there could never decide anything again, not even to go back. */
  async #quorumIsThere(step: Step, call: Call): Promise<void> {
    const { options } = this.#engine
    // Since its last look at its quorum, or since its election, a leader may not have heard of everybody yet.
    const patience = options.now() + 2 * options.electionTimeoutMs
    const isThere = (): boolean => {
      const missing = this.#missingOf(step)
      if (missing.length === 0) return true
      if (options.now() < patience) return false
      throw this.#refusal(
        'quorum-at-risk',
        `Voters ${missing.join()} are inactive, so the new configuration would have no quorum`,
      )
    }
    await this.#until(isThere, call, 'No other voter is active')
  }

  /** Who has not been heard from, if without them the membership to come has no majority. */
  #missingOf({ proposal }: Step): readonly NodeId[] {
    const { id: self, role, confState, progress } = this.#engine.raw.status()
    if (role !== 'leader') return [] // and then the proposal is not taken
    const voters = new Set(confState.voters)
    for (const { type, nodeId } of proposal.changes) {
      if (type === 'AddNode') voters.add(nodeId)
      else if (type !== 'UpdateNode') voters.delete(nodeId)
    }
    const missing = [...voters].filter(
      (voter) => voter !== self && !progress.some(({ id, recentActive }) => id === voter && recentActive),
    )
    return 2 * missing.length < voters.size ? [] : missing
  }

  /** Only the leader decides on these. */
  #refusal(reason: RefusalReason, what: string, cause?: unknown): RefusedError {
    return new RefusedError(reason, what, this.#engine.options.id, cause)
  }

  async #until(condition: () => boolean, call: Call, what: string): Promise<void> {
    while (!condition()) {
      this.#engine.enter()
      await this.#requests.pause(call, what)
    }
  }
}

function incomplete(why: RefusedError, reached: Reached): IncompleteChangeError {
  const what = `The membership change is incomplete: ${withoutFix(why)}`
  return new IncompleteChangeError(why.reason, what, reached, why)
}
