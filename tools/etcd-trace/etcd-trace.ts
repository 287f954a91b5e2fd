/**
 * Converts a simulation into a trace for the TLA+ specification of etcd-io/raft. In the specification,
 * one atomic Ready step persists a node's state and sends its messages, so the trace has a Ready after
 * every sync or group of sends. See docs/internals/simulator.md for usage and limitations.
 */

import { writeFileSync } from 'node:fs'
import type { RaftErrorCode } from '../../src/core/errors.ts'
import type { Message, PeerMessage } from '../../src/core/messages.ts'
import type { TraceEvent } from '../../src/core/trace.ts'
import type { ConfState, Entry, EntryId, LogIndex, NodeId, RoleName, Term } from '../../src/core/types.ts'
import { randomConfig, type SimConfig } from '../../src/sim/raw-node/config.ts'
import type { Disk } from '../../src/sim/raw-node/env/disk.ts'
import type { FaultKind, FaultRates } from '../../src/sim/raw-node/faults/faults.ts'
import { AbstractLog } from '../../src/sim/raw-node/model/abstract-log.ts'
import { Simulation } from '../../src/sim/raw-node/simulation.ts'
import type { Observer } from '../../src/sim/raw-node/world.ts'
import {
  responseKey,
  emptyMessage,
  toEtcdConfChange,
  type EtcdEvent,
  type EtcdEventName,
  type EtcdMessage,
  toEtcdId,
  isModeled,
  toEtcdMessage,
  receiveEventName,
  sendEventName,
  type ModeledMessage,
} from './event.ts'

/** A node's response to itself, delivered once the corresponding write is durable. */
interface SelfResponse {
  readonly type: 'MsgVoteResp' | 'MsgAppResp'
  readonly msg: EtcdMessage
  readonly index: LogIndex
}

class EtcdTrace implements Partial<Observer> {
  readonly #buffer: EventBuffer
  readonly #nodes = new Map<NodeId, NodeState>()
  readonly #selfResponses = new Map<NodeId, SelfResponse[]>()
  /** The node that has sent or synced since its last Ready event. */
  #pendingReadyId: NodeId | null = null
  /** The sync that has just completed, whose self-responses are due. */
  #completedSync: { readonly id: NodeId; readonly lastIndex: LogIndex } | null = null
  /** The message being handled. Its Receive event is deferred until it is clear that it is not ignored. */
  #current: { readonly id: NodeId; readonly message: Message; isEmitted: boolean } | null = null
  /** Responses that the specification cannot model. The trace treats them as lost. */
  readonly #omittedResponses = new Set<string>()

  constructor(clock: () => number, sink: LineSink) {
    this.#buffer = new EventBuffer(clock, sink)
  }

  /** Writes the remaining events at the end of the run. */
  end(): void {
    this.#flush()
    this.#buffer.end()
  }

  started(id: NodeId, disk: Disk, confState: ConfState, index: LogIndex): void {
    this.#flush()
    const node = new NodeState(id, disk, confState, index)
    this.#nodes.set(id, node)
    this.#selfResponses.set(id, [])
    this.#emit('InitState', node)
  }

  stopped(id: NodeId): void {
    this.#flush()
    this.#nodes.delete(id)
    this.#selfResponses.delete(id)
    this.#current = null
  }

  traced(event: TraceEvent): void {
    const node = this.#nodes.get(event.node)
    if (node !== undefined) {
      // A configuration change is applied within the current Ready, so it does not end that Ready.
      if (event.type !== 'configChanged') this.#flush()
      this.#emitReceived(node, event)
      this.#emitTraced(node, event)
    }
  }

  sent(id: NodeId, message: PeerMessage): void {
    const node = this.#nodes.get(id)
    if (node !== undefined && isModeled(message)) {
      if (this.#pendingReadyId !== id) this.#flushReady()
      // Vote requests were already emitted when the campaign started.
      if (message.type === 'MsgApp' || message.type === 'MsgHeartbeat') this.#emitLeaderMessage(node, message)
      else if (message.type !== 'MsgVote')
        this.#emit(sendEventName(message), node, { msg: toEtcdMessage(message) })
      this.#pendingReadyId = id
    }
  }

  received(id: NodeId, message: Message): void {
    this.#flush()
    this.#current = { id, message, isEmitted: false }
  }

  handled(id: NodeId, _message: Message, refused: RaftErrorCode | null): void {
    const node = this.#nodes.get(id)
    if (refused === null && node !== undefined) this.#emitReceived(node, null)
    this.#current = null
  }

  synced(id: NodeId, disk: Disk): void {
    this.#flush()
    this.#pendingReadyId = id
    this.#completedSync = { id, lastIndex: disk.durable.lastIndex }
  }

  /** Emits the Receive event before the message changes any state. Skips messages that the specification cannot model. */
  #emitReceived(node: NodeState, event: TraceEvent | null): void {
    const current = this.#current
    if (current === null || current.id !== node.id || current.isEmitted) return
    current.isEmitted = true
    const { message } = current
    if (!isModeled(message) || message.to !== node.id || message.from === node.id) return
    if (event?.type === 'voteIgnored' || event?.type === 'messageIgnored') return
    if (event?.type === 'voteRejected' && event.reason !== 'already-voted' && event.reason !== 'stale-log') {
      if (event.reason === 'stale-term')
        return this.#emit(receiveEventName(message), node, { msg: toEtcdMessage(message) })
      this.#omittedResponses.add(`refused ${message.to} ${message.from} ${message.term}`)
      return
    }
    // The specification treats a snapshot as an append and has no equivalent of its response.
    if (message.type === 'MsgSnap') {
      const { from, to, term, snapshot } = message
      for (const match of [snapshot.index, node.commit])
        this.#omittedResponses.add(`accepted ${to} ${from} ${term} ${match}`)
    }
    if (this.#omittedResponses.has(responseKey(message))) return
    this.#emit(receiveEventName(message), node, { msg: toEtcdMessage(message) })
  }

  #emitTraced(node: NodeState, event: TraceEvent): void {
    const { roleName } = node
    const m = this.#current?.message
    if (event.type === 'entriesAppended' && node.role === 'leader') {
      for (const entry of event.entries) this.#emitProposed(node, entry)
    }
    // etcd/raft emits this event before it applies the change.
    if (event.type === 'configChanged')
      this.#emit('ApplyConfChange', node, { prop: { cc: { newconf: event.confState.voters.map(toEtcdId) } } })
    node.apply(event, m?.type === 'MsgSnap' ? m.snapshot.term : 0)
    if (event.type === 'electionStarted' && !event.preVote) this.#emitCampaign(node)
    else if (event.type === 'roleChanged' && event.to === 'leader') this.#emit('BecomeLeader', node)
    else if (event.type === 'roleChanged' && event.to !== 'candidate' && roleName !== node.roleName)
      this.#emit('BecomeFollower', node)
    else if (
      event.type === 'termChanged' &&
      node.role === 'follower' &&
      m !== undefined &&
      hasTerm(m, event.term)
    )
      this.#emit('BecomeFollower', node)
    else if (event.type === 'committed' && node.role === 'leader') this.#emit('Commit', node)
    else if (event.type === 'entriesAppended' && node.role === 'leader') {
      const index = node.last.index
      this.#emitSelfResponse(node, 'MsgAppResp', index)
    }
  }

  #emitProposed(node: NodeState, entry: Entry): void {
    if (entry.type === 'EntryNormal') return this.#emit('Replicate', node)
    const cc = toEtcdConfChange(entry)
    if (cc !== null) this.#emit('ChangeConf', node, { prop: { cc } })
  }

  /** Emits the start of a campaign: the vote requests and the candidate's response to itself. */
  #emitCampaign(node: NodeState): void {
    const { id, term, last, config } = node
    this.#emit('BecomeCandidate', node)
    const voters = [...new Set([...config.voters, ...config.votersOutgoing])].sort((a, b) => a - b)
    for (const to of voters) {
      if (to === id) this.#emitSelfResponse(node, 'MsgVoteResp', last.index)
      else {
        const msg = { ...emptyMessage('MsgVote', term, id, to), index: last.index, logTerm: last.term }
        this.#emit('SendRequestVoteRequest', node, { msg })
      }
    }
  }

  #emitSelfResponse(node: NodeState, type: SelfResponse['type'], index: LogIndex): void {
    const { id, term } = node
    const empty = emptyMessage(type, term, id, id)
    const msg = type === 'MsgAppResp' ? { ...empty, index } : empty
    this.#emit(sendEventName({ type }), node, { msg })
    this.#selfResponses.get(id)?.push({ type, msg, index })
  }

  /** Emits the deferred events, which must precede any new ones. */
  #flush(): void {
    this.#flushReady()
    this.#flushSelfResponses()
  }

  #flushReady(): void {
    const node = this.#pendingReadyId === null ? undefined : this.#nodes.get(this.#pendingReadyId)
    this.#pendingReadyId = null
    if (node !== undefined) this.#emit('Ready', node)
  }

  /** Delivers the self-responses that are now durable. Only the last acknowledgment matters. */
  #flushSelfResponses(): void {
    const written = this.#completedSync
    this.#completedSync = null
    if (written === null) return
    const node = this.#nodes.get(written.id)
    const responses = this.#selfResponses.get(written.id)
    if (node === undefined || responses === undefined) return
    const isDurable = ({ index }: SelfResponse): boolean => index <= written.lastIndex
    const durable = responses.filter((item) => isDurable(item) && item.msg.term === node.term)
    this.#selfResponses.set(
      written.id,
      responses.filter((item) => !isDurable(item)),
    )
    const vote = durable.findLast(({ type }) => type === 'MsgVoteResp')
    const ack = durable.findLast(({ type }) => type === 'MsgAppResp')
    for (const item of [vote, ack])
      if (item !== undefined) this.#emit(receiveEventName(item), node, { msg: item.msg })
  }

  /**
   * Emits a leader's message at the point where it was created. By the time it is sent, the leader may
   * have committed more entries or stepped down.
   */
  #emitLeaderMessage(node: NodeState, message: ModeledMessage): void {
    const msg = toEtcdMessage(message)
    const last = msg.index + msg.entries
    const canFollow = ({ nid, role, state }: EtcdEvent, matchIndexes: MatchIndexes): boolean =>
      nid === msg.from &&
      role === 'StateLeader' &&
      state.term === msg.term &&
      Math.min(state.commit, msg.type === 'MsgApp' ? last : (matchIndexes.get(msg.to) ?? 0)) === msg.commit
    this.#buffer.insertAfter(
      { name: sendEventName(message), nid: msg.from, ...node.fields, msg },
      node.matchIndexes,
      canFollow,
    )
  }

  #emit(name: EtcdEventName, node: NodeState, details: Pick<EtcdEvent, 'msg' | 'prop'> = {}): void {
    if (details.msg !== undefined && name.startsWith('Receive')) node.recordReceived(details.msg)
    this.#buffer.push({ name, nid: toEtcdId(node.id), ...node.fields, ...details }, node.matchIndexes)
  }
}

function hasTerm(m: Message, term: number): boolean {
  return 'term' in m && m.term === term
}

/**
 * Faults that make a trace too long or that the specification cannot model. The specification has no duplicate
 * messages, no commit index that regresses in a crash, and no joint configurations.
 */
const unsupportedFaults: readonly FaultKind[] = [
  'duplicate',
  'replay',
  'misroute',
  'crash',
  'crashInLoop',
  'failNewLeader',
  'failedSync',
  'readError',
  'bitRot',
  'churn',
  'slowNode',
  'overload',
  'readFlood',
]

/** Restricts a configuration to what the specification can model in reasonable time. */
function traceable(config: SimConfig): SimConfig {
  const faults: Record<FaultKind, number> = { ...config.faults }
  for (const kind of unsupportedFaults) faults[kind] = 0
  return {
    ...config,
    voters: 3,
    learners: 0,
    clients: 1,
    keys: 1,
    thinkMs: 400,
    padding: 0,
    snapshotEvery: Number.MAX_SAFE_INTEGER,
    priorities: [],
    faults: faults satisfies FaultRates,
    raft: { ...config.raft, heartbeatTick: 3, preVote: false },
  }
}

/** Writes the trace of `seed` to `file` and returns the number of events. */
export function writeEtcdTrace(seed: number, seconds: number, file: string): number {
  const lines = recordEtcdTrace(traceable(randomConfig(seed)), seconds * 1000)
  writeFileSync(file, `${lines.join('\n')}\n`)
  return lines.length
}

/** Runs a simulation for `ms` milliseconds and returns its trace as JSON lines. */
export function recordEtcdTrace(config: SimConfig, ms: number): readonly string[] {
  const lines: string[] = []
  const trace = new EtcdTrace(
    () => sim.scheduler.now,
    (line) => lines.push(line),
  )
  const sim: Simulation = new Simulation(config, { observer: trace })
  sim.start()
  sim.run(ms)
  trace.end()
  return lines
}

/**
 * The specification has no pre-candidate role. A pre-candidate keeps its term and vote, so it maps to a follower
 * (thesis §9.6).
 */
const roles: Readonly<Record<RoleName, string>> = {
  follower: 'StateFollower',
  'pre-candidate': 'StateFollower',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
}

/** A node's state, reconstructed from its trace events. */
class NodeState {
  readonly id: NodeId
  readonly #log: AbstractLog
  role: RoleName = 'follower'
  term: Term
  vote: NodeId | null
  commit: LogIndex
  config: ConfState
  /** Replaced on every change, because buffered events keep references to it. */
  matchIndexes: MatchIndexes = new Map()

  constructor(id: NodeId, disk: Disk, config: ConfState, applied: LogIndex) {
    const { hardState, snapshot } = disk.visible
    this.id = id
    this.config = config
    this.term = hardState?.term ?? 0
    this.vote = hardState?.vote ?? null
    this.commit = Math.max(hardState?.commit ?? 0, snapshot?.index ?? 0, applied)
    this.#log = AbstractLog.of(disk.visible)
  }

  get roleName(): string {
    return roles[this.role]
  }

  get last(): EntryId {
    return this.#log.last
  }

  /** The state fields included in every event. */
  get fields(): Pick<EtcdEvent, 'state' | 'role' | 'log' | 'conf'> {
    const { voters, votersOutgoing } = this.config
    return {
      state: { term: this.term, vote: toEtcdId(this.vote), commit: this.commit },
      role: this.roleName,
      log: this.#log.lastIndex,
      conf: [voters.map(toEtcdId), votersOutgoing.map(toEtcdId)],
    }
  }

  /** Updates `matchIndexes` from a received message. */
  recordReceived({ type, term, from, index, reject }: EtcdMessage): void {
    if (type !== 'MsgAppResp' || reject || term !== this.term || this.role !== 'leader') return
    this.matchIndexes = new Map(this.matchIndexes).set(
      from,
      Math.max(index, this.matchIndexes.get(from) ?? 0),
    )
  }

  /** Applies a trace event. `snapshotTerm` comes from the MsgSnap being handled. */
  apply(event: TraceEvent, snapshotTerm: Term): void {
    const { type } = event
    if (type === 'termChanged') {
      this.term = event.term
      this.vote = null
    } else if (type === 'roleChanged') {
      this.role = event.to
      this.matchIndexes = new Map()
    }
    if (type === 'electionStarted' && !event.preVote) this.vote = this.id
    else if (type === 'voteGranted' && !event.preVote) this.vote = event.candidate
    else if (type === 'committed') this.commit = event.to
    else if (type === 'configChanged') this.config = event.confState
    else if (type === 'entriesAppended') {
      if (event.truncatedFrom !== null) this.#log.truncate(event.truncatedFrom)
      this.#log.append(event.entries)
    } else if (type === 'snapshotRestored') {
      this.#log.reset({ index: event.index, term: snapshotTerm })
      this.commit = event.index
    }
  }
}

/** Receives each line without a line terminator. */
type LineSink = (line: string) => void

/** A leader's match index for each follower. */
type MatchIndexes = ReadonlyMap<string, LogIndex>

interface BufferedEvent {
  readonly at: number
  readonly event: EtcdEvent
  readonly matchIndexes: MatchIndexes
}

const bufferSize = 64

/** etcd's `validate.sh` sorts timestamps as text, so they must all have the same number of digits. */
const firstTimestamp = 1_000_000_000

/** Buffers recent events before writing them, so that an event can be inserted at an earlier position. */
class EventBuffer {
  readonly #clock: () => number
  readonly #sink: LineSink
  readonly #buffered: BufferedEvent[] = []
  #nextTimestamp = firstTimestamp

  constructor(clock: () => number, sink: LineSink) {
    this.#clock = clock
    this.#sink = sink
  }

  push(event: EtcdEvent, matchIndexes: MatchIndexes): void {
    this.#buffered.push({ at: this.#clock(), event, matchIndexes })
    if (this.#buffered.length > bufferSize) this.#write(this.#buffered.shift() as BufferedEvent)
  }

  /**
   * Inserts an event after the last one that satisfies `canFollow`, copying that event's state. Appends it instead if
   * its own state satisfies `canFollow`, or if no buffered event does.
   */
  insertAfter(
    event: EtcdEvent,
    matchIndexes: MatchIndexes,
    canFollow: (item: EtcdEvent, matchIndexes: MatchIndexes) => boolean,
  ): void {
    const anchorIndex = canFollow(event, matchIndexes)
      ? -1
      : this.#buffered.findLastIndex((item) => canFollow(item.event, item.matchIndexes))
    if (anchorIndex < 0) return this.push(event, matchIndexes)
    const {
      at,
      event: anchor,
      matchIndexes: anchorMatchIndexes,
    } = this.#buffered[anchorIndex] as BufferedEvent
    const { state, role, log, conf } = anchor
    const inserted = { at, event: { ...event, state, role, log, conf }, matchIndexes: anchorMatchIndexes }
    this.#buffered.splice(anchorIndex + 1, 0, inserted)
  }

  end(): void {
    for (const item of this.#buffered.splice(0)) this.#write(item)
  }

  #write({ at, event }: BufferedEvent): void {
    this.#sink(JSON.stringify({ level: 'debug', ts: this.#nextTimestamp++, tag: 'trace', at, event }))
  }
}
