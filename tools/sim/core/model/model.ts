import { type RaftErrorCode, unreachable } from '../../../../src/core/errors.ts'
import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Disk } from '../env/disk.ts'
import type { Observer } from '../world.ts'
import { applied, configChanged, restored, snapshotRestored, snapshotted } from './apply.ts'
import {
  countVoteResponse,
  electionLost,
  electionStarted,
  leaderChanged,
  roleChanged,
  steppedDown,
  termChanged,
  voteGranted,
  voteRejected,
} from './elections.ts'
import { checkSelfResponse, sent } from './messages.ts'
import { ReaderTerms, readRequested, roundAcknowledged } from './reads.ts'
import { acknowledged, appendRejected, committed, entriesAppended } from './replication.ts'
import { started, synced } from './restart.ts'
import { fail, type ModelOptions, type Server, ModelState } from './state.ts'

/**
 * A reference model of Raft that shares no protocol code with the core. The oracle checks that a run
 * reaches no bad state; the model checks that the paper allows each individual step.
 */
export class Model implements Observer {
  readonly #state: ModelState
  readonly #readerTerms = new ReaderTerms()
  /** Whether the node has emitted a trace event while handling the current message. */
  #hasEmitted = false

  constructor(options: ModelOptions) {
    this.#state = new ModelState(options)
  }

  started(id: NodeId, disk: Disk, confState: ConfState, index: LogIndex): void {
    this.#state.setServer(started(this.#state, id, disk, confState, index))
  }

  stopped(id: NodeId): void {
    const server = this.#state.server(id)
    if (server !== undefined) {
      server.isUp = false
      server.leadership = null
    }
    if (this.#state.currentNode === id) this.#clearCurrentMessage()
  }

  traced(event: TraceEvent): void {
    const server = this.#running(event.node)
    // The RawNode constructor emits events before `started` is called.
    if (server === undefined) return
    this.#hasEmitted = true
    this.#check(server, event)
    if (server.term !== event.term)
      fail('Term', server.id, `emits an event of term ${event.term} while in term ${server.term} (§5.1)`)
  }

  sent(id: NodeId, message: PeerMessage): void {
    const server = this.#running(id)
    if (server === undefined) return fail('Send', id, `sends a ${message.type} while down`)
    sent(this.#state, server, message)
    this.#state.recordSent(message)
  }

  received(id: NodeId, message: Message): void {
    const state = this.#state
    const server = this.#running(id)
    if (server === undefined) return fail('Receive', id, `receives a ${message.type} while down`)
    state.currentNode = id
    state.message = message
    this.#hasEmitted = false
    if (message.type === 'MsgStorageAppendResp' || message.type === 'MsgStorageApplyResp') return
    if (message.from === id && message.to === id) checkSelfResponse(server, message)
    else if (!state.wasSent(message))
      fail('Receive', id, `receives a ${message.type} from ${message.from} that was never sent`)
    if (message.to !== id) return
    if (message.type === 'MsgReadIndex' || message.type === 'MsgReadIndexResp')
      this.#readerTerms.received(server, message)
    if (message.type === 'MsgAppResp') acknowledged(server, message)
    else if (message.type === 'MsgHeartbeatResp') roundAcknowledged(server, message)
    else if (message.type === 'MsgReadIndex') readRequested(server, message)
    else countVoteResponse(server, message)
  }

  handled(id: NodeId, message: Message, refused: RaftErrorCode | null): void {
    const server = this.#running(id)
    this.#clearCurrentMessage()
    if (server === undefined) return
    if (refused !== null) {
      if (this.#hasEmitted)
        fail('Receive', id, `rejects a ${message.type} with ${refused} after changing state`)
      return
    }
    if (message.to !== id) fail('Receive', id, `accepts a ${message.type} addressed to ${message.to}`)
    this.#checkHandled(server, message)
  }

  readConfirmed(id: NodeId, context: Uint8Array): void {
    this.#readerTerms.confirmed(id, context)
  }

  synced(id: NodeId, disk: Disk): void {
    const server = this.#running(id)
    if (server !== undefined) synced(server, disk)
  }

  applied(id: NodeId, entry: Entry): void {
    const server = this.#running(id)
    if (server !== undefined) applied(this.#state, server, entry)
  }

  configured(id: NodeId, index: LogIndex, confState: ConfState): void {
    const server = this.#running(id)
    if (server !== undefined) server.configured = { index, config: confState }
  }

  snapshotted(id: NodeId, index: LogIndex, confState: ConfState): void {
    const server = this.#running(id)
    if (server !== undefined) snapshotted(server, index, confState)
  }

  restored(id: NodeId, index: LogIndex, confState: ConfState): void {
    const server = this.#running(id)
    if (server !== undefined) restored(this.#state, server, index, confState)
  }

  #check(s: Server, event: TraceEvent): void {
    const state = this.#state
    checkRequiredStep(s, event)
    switch (event.type) {
      case 'termChanged':
        return termChanged(state, s, event)
      case 'roleChanged':
        return roleChanged(state, s, event)
      case 'leaderChanged':
        return leaderChanged(state, s, event)
      case 'electionStarted':
        return electionStarted(state, s, event)
      case 'electionLost':
        return electionLost(s)
      case 'voteGranted':
        return voteGranted(state, s, event)
      case 'voteRejected':
        return voteRejected(state, s, event)
      case 'steppedDown':
        return steppedDown(s, event)
      case 'entriesAppended':
        return entriesAppended(state, s, event)
      case 'appendRejected':
        return appendRejected(state, s, event)
      case 'committed':
        return committed(state, s, event)
      case 'configChanged':
        return configChanged(state, s, event)
      case 'snapshotRestored':
        return snapshotRestored(state, s, event)
      case 'leaderElected': // Checked with roleChanged.
      case 'voteCounted': // Counted when the response is received.
      case 'electionSkipped':
      case 'voteIgnored':
      case 'messageIgnored':
      case 'snapshotIgnored':
      case 'snapshotSent':
      case 'snapshotWithheld':
      case 'proposalDropped':
      case 'confChangeRefused':
      case 'readDropped':
      case 'transferStarted':
      case 'transferAborted': // These change no state in the model.
        return undefined
      default:
        return unreachable(event)
    }
  }

  /** Checks that a term change was completed and that the server follows its term's leader (figure 2). */
  #checkHandled(server: Server, m: Message): void {
    if (server.requiredStep !== null)
      fail('Term', server.id, `entered term ${server.term} without completing its role change`)
    if (m.type !== 'MsgApp' && m.type !== 'MsgHeartbeat') return
    if (m.term === server.term && server.role !== 'follower')
      fail(
        'Follower',
        server.id,
        `stays ${server.role} after a message from the leader of term ${m.term} (figure 2)`,
      )
  }

  #running(id: NodeId): Server | undefined {
    const server = this.#state.server(id)
    return server?.isUp === true ? server : undefined
  }

  #clearCurrentMessage(): void {
    this.#state.currentNode = null
    this.#state.message = null
  }
}

/** Checks that the role change required by a new term comes before any other step. */
function checkRequiredStep({ id, requiredStep, term, role }: Server, { type }: TraceEvent): void {
  if (requiredStep === null || type === 'roleChanged' || type === 'leaderChanged' || type === 'readDropped')
    return
  if (requiredStep === 'campaign' && type === 'electionStarted') return
  fail('Term', id, `entered term ${term} as ${role} to ${requiredStep}, but continues with ${type} (§5.1)`)
}
