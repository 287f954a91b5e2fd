/**
 * A node's options: what each means, its unit, range and default, and how they are checked, once, at the start.
 * Nothing behind `resolveOptions` sees an option that is missing or out of range.
 */

import { checkMethods, checkOwnId, assertInteger, withDefaults } from './check-option.ts'
import { InvariantError, OptionsError } from './errors.ts'
import type { LogReader } from './log/log-reader.ts'
import { type Random, seededRandom } from './random.ts'
import type { Trace } from './trace.ts'
import type { ByteCount, LogIndex, NodeId } from './types.ts'
import { isObject } from './validity.ts'

/** How linearizable reads are confirmed (thesis §6.4). */
export type ReadOnlyOption = 'safe' | 'lease-based'

/** Is handed the inside of a node once, and answers what is to be called after every call: it throws where the node is what none can be. */
export type InvariantCheck = (node: object) => () => void

/** What a node is made of. Only `id` and `storage` are required. Counts of ticks are whole numbers. */
export interface RaftOptions {
  /** This node's identity: a safe integer >= 1, never reused. */
  readonly id: NodeId
  /** Where the durable log is read from. A `MemStorage`, or your own. */
  readonly storage: LogReader
  /**
   * The last index that the state machine had applied, durably, before a restart. Entries up to it are not handed out again.
   * From `firstIndex - 1` to `lastIndex` of the storage.
   * @defaultValue the index of the stored snapshot
   */
  readonly applied?: LogIndex | undefined
  /**
   * Ticks without a leader after which a follower stands for election; each time a number from `electionTick` to
   * `2 * electionTick - 1` is drawn (§5.2). Greater than `heartbeatTick`, at most 2^31; ten times as many is usual.
   * @defaultValue 10
   */
  readonly electionTick?: number | undefined
  /**
   * Ticks between two heartbeats of a leader. >= 1.
   * @defaultValue 1
   */
  readonly heartbeatTick?: number | undefined
  /**
   * Ask whether an election could be won before starting it, so that a node that was cut off does not disturb the others
   * with its higher term when it comes back (thesis §9.6). Together with `checkQuorum`: then who hears a leader says no.
   * @defaultValue true
   */
  readonly preVote?: boolean | undefined
  /**
   * A leader that hears from no majority for an election timeout steps down, and a node that hears a leader ignores
   * requests to vote it out (thesis §4.2.3, thesis §6.2).
   * @defaultValue true
   */
  readonly checkQuorum?: boolean | undefined
  /**
   * How `readIndex` is confirmed. `safe`: by a round of heartbeats. `lease-based`: by the last round as long as it is
   * younger than `electionTick - 1` ticks; that is without a message, but only right while the nodes' clocks run equally
   * fast: a leader that is not ticked, because its process stands still, believes in its lease for ever (thesis §6.4.1).
   * Requires `checkQuorum`, and all nodes of the group with this and with the same `electionTick`: to switch a running group
   * over, start a new leader with it last.
   * @defaultValue 'safe'
   */
  readonly readOnly?: ReadOnlyOption | undefined
  /**
   * Largest total size of the entries of one MsgApp, in bytes. An entry that is larger travels alone; 0 sends one at a time.
   * @defaultValue 1 MiB
   */
  readonly maxSizePerMsg?: ByteCount | undefined
  /**
   * Largest total size of committed entries that are handed out and not yet applied, in bytes. >= 1; one entry always passes.
   * @defaultValue 16 MiB
   */
  readonly maxCommittedSizePerReady?: ByteCount | undefined
  /**
   * A leader drops a proposal that would bring the payloads of what it has proposed and not applied beyond this, in bytes. >= 1.
   * While there are none, one always passes, however large; and always one without payload.
   * @defaultValue Infinity
   */
  readonly maxUncommittedSize?: ByteCount | undefined
  /**
   * MsgApps that may be on their way to one follower before one is acknowledged. >= 1.
   * @defaultValue 256
   */
  readonly maxInflightMsgs?: number | undefined
  /**
   * Payload bytes that may be on their way to one follower; one message may go beyond. At least `maxSizePerMsg`.
   * @defaultValue Infinity
   */
  readonly maxInflightBytes?: ByteCount | undefined
  /**
   * Hand out writes and applies as messages to two queues instead of through `advance` (thesis §10.2.1).
   * @defaultValue false
   */
  readonly asyncStorageWrites?: boolean | undefined
  /**
   * With `asyncStorageWrites`: ask for votes before this node's own term and log are durable, as etcd does. It saves one
   * write per election, and lets late grants elect a candidate that has lost the log it advertised in a crash.
   * @defaultValue false
   */
  readonly requestVotesBeforePersist?: boolean | undefined
  /**
   * A follower drops proposals instead of passing them on to the leader.
   * @defaultValue false
   */
  readonly disableProposalForwarding?: boolean | undefined
  /**
   * A leader appends membership changes without looking whether they are possible now. For applications that check
   * themselves; an impossible change then fails when it is applied, on every node.
   * @defaultValue false
   */
  readonly disableConfChangeValidation?: boolean | undefined
  /**
   * A leader that has applied its own removal, or its demotion to a learner, steps down as soon as a majority of those who
   * stay knows of it (thesis §4.2.2).
   * Without, it leads on for ever: as a learner like any leader, as no member at all it drops every proposal.
   * @defaultValue true
   */
  readonly stepDownOnRemoval?: boolean | undefined
  /**
   * Send what is proposed between two Readys as one MsgApp per follower instead of one per proposal, and what is committed along
   * with what is proposed when that is applied.
   * @defaultValue true
   */
  readonly coalesceAppends?: boolean | undefined
  /**
   * A voter turns down candidates of lower priority unless their log is better than its own, or the leader itself has told
   * them to stand (thesis §3.10). A safe integer.
   * @defaultValue 0
   */
  readonly priority?: number | undefined
  /**
   * Do as etcd-io/raft does in the few places where quorate knowingly does better than it (docs/internals/adr/0009): for runs that are
   * compared with it, message by message. Not for production.
   * @defaultValue false
   */
  readonly etcdCompat?: boolean | undefined
  /**
   * Draws election timeouts: numbers in `[0, 1)`. Nodes of a cluster must draw differently, or they stand for election
   * all at once, for ever. What lies outside counts as the nearest number inside, and what is no number as 0.
   * @defaultValue a generator seeded with `id`
   */
  readonly random?: Random | undefined
  /** Is told what happens inside the node, synchronously; what it answers does not matter. It costs nothing when it is absent. */
  readonly trace?: Trace | undefined
  /**
   * Looks after the node's invariants, after every call and at some cost: `invariants` of `quorate/testing`.
   * @defaultValue nobody does
   */
  readonly invariants?: InvariantCheck | undefined
}

/** The same with every default filled in. */
export type ResolvedRaftOptions = {
  readonly [K in Exclude<keyof RaftOptions, 'applied' | 'trace' | 'invariants'>]-?: Exclude<
    RaftOptions[K],
    undefined
  >
} & {
  readonly applied: LogIndex | null
  readonly trace: Trace | null
  readonly invariants: InvariantCheck | null
}

const MIB = 1024 * 1024
/** Twice that is still a safe integer by far. */
const maxTicks = 2 ** 31

/** What counts where an option is left out. */
const defaults = () => ({
  id: undefined,
  storage: undefined,
  applied: null,
  electionTick: 10,
  heartbeatTick: 1,
  preVote: true,
  checkQuorum: true,
  readOnly: 'safe',
  maxSizePerMsg: MIB,
  maxCommittedSizePerReady: 16 * MIB,
  maxUncommittedSize: Infinity,
  maxInflightMsgs: 256,
  maxInflightBytes: Infinity,
  asyncStorageWrites: false,
  requestVotesBeforePersist: false,
  disableProposalForwarding: false,
  disableConfChangeValidation: false,
  stepDownOnRemoval: true,
  coalesceAppends: true,
  priority: 0,
  etcdCompat: false,
  random: null,
  trace: null,
  invariants: null,
})

/** The least that a whole number may be. */
const leastCounts = {
  electionTick: 2,
  heartbeatTick: 1,
  maxInflightMsgs: 1,
  priority: Number.MIN_SAFE_INTEGER,
}
/** The same for sizes, which may be `Infinity` too. */
const leastSizes = {
  maxSizePerMsg: 0,
  maxCommittedSizePerReady: 1,
  maxUncommittedSize: 1,
  maxInflightBytes: 1,
}

export const storageMethods = [
  'hardState',
  'confState',
  'firstIndex',
  'lastIndex',
  'term',
  'entries',
  'snapshot',
] as const

/** Fills in defaults and checks each option, then the options against each other. Throws {@link OptionsError}. */
export function resolveOptions(given: RaftOptions): ResolvedRaftOptions {
  const options = withDefaults(given, defaults)
  checkEach(options)
  checkTogether(options)
  const { id, trace, random } = options
  // What throws in there, throws in the middle of a change.
  const guarded = {
    trace: trace === null ? null : unthrowing('trace', trace),
    random: unthrowing('random', random ?? seededRandom(id)),
  }
  return Object.freeze(Object.assign(options, guarded))
}

function unthrowing<A extends unknown[], R>(name: string, call: (...args: A) => R): (...args: A) => R {
  return (...args) => {
    try {
      return call(...args)
    } catch (cause) {
      throw new InvariantError(`option \`${name}\` does not throw`, cause)
    }
  }
}

/** The types say so already; callers in plain JavaScript have not read them. */
function checkEach(o: Readonly<Record<keyof RaftOptions, unknown>>): void {
  checkOwnId(o.id)
  for (const [name, least] of Object.entries(leastCounts))
    assertInteger(name, o[name as keyof RaftOptions], least)
  for (const [name, least] of Object.entries(leastSizes)) {
    const size = o[name as keyof RaftOptions]
    if (size !== Infinity) assertInteger(name, size, least)
  }
  if (!isObject(o.storage))
    throw new OptionsError('storage', 'a storage', o.storage, 'Pass a WalStorage or a MemStorage')
  checkMethods('storage', o.storage, storageMethods)
  if (o.applied !== null) assertInteger('applied', o.applied, 0)
  if ((o.electionTick as number) > maxTicks)
    throw new OptionsError('electionTick', `at most ${maxTicks}`, o.electionTick)
  if (o.readOnly !== 'safe' && o.readOnly !== 'lease-based')
    throw new OptionsError('readOnly', '"safe" or "lease-based"', o.readOnly)
  for (const name of ['random', 'trace', 'invariants'] as const)
    if (o[name] !== null && typeof o[name] !== 'function') throw new OptionsError(name, 'a function', o[name])
}

function checkTogether(o: Omit<ResolvedRaftOptions, 'random'>): void {
  if (o.electionTick <= o.heartbeatTick)
    throw new OptionsError('electionTick', `greater than heartbeatTick (${o.heartbeatTick})`, o.electionTick)
  // A lease is only as good as the promise that the others will not elect somebody else meanwhile (thesis §6.4.1).
  if (o.readOnly === 'lease-based' && !o.checkQuorum)
    throw new OptionsError('readOnly', '"safe" while checkQuorum is off', o.readOnly)
  if (o.maxInflightBytes < o.maxSizePerMsg)
    throw new OptionsError(
      'maxInflightBytes',
      `at least maxSizePerMsg (${o.maxSizePerMsg})`,
      o.maxInflightBytes,
    )
  if (o.requestVotesBeforePersist && !o.asyncStorageWrites)
    throw new OptionsError('requestVotesBeforePersist', 'false unless asyncStorageWrites is on', true)
}
