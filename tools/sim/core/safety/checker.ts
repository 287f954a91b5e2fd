/**
 * Checks each rule of Raft at the moment that it applies: when a server votes, wins, appends, acknowledges,
 * commits, restores a snapshot or answers a read. A broken rule thus fails a test at once, although it might
 * take several more faults to make two servers disagree.
 *
 * The rules are in ./rules, one per function. This file says when each rule applies, and records what
 * the rules need to know. It uses only traces, status, storage and messages.
 *
 * A server lasts across crashes, and each start gives it a new node. The checker assumes that the cluster
 * starts from a snapshot at index 1, and that every read has its own context.
 *
 * The checker also decides for itself which messages a server may ignore, and which votes it may refuse. A
 * server must respond to every other vote request, append, heartbeat and snapshot, grant every other vote,
 * and commit what a quorum has acknowledged. A priority justifies a rejection only for five election timeouts
 * without a leader. A leader may step down for a lack of responses only if no quorum of voters has responded,
 * and for its removal only once a quorum has stored the commit of that change. With `preVote`, each campaign
 * needs a quorum of pre-votes, unless it follows a `MsgTimeoutNow`.
 */

import type {
  MsgApp,
  MsgAppResp,
  MsgPreVote,
  MsgSnap,
  MsgVote,
  PeerMessage,
} from '../../../../src/core/messages.ts'
import type { Status } from '../../../../src/core/status.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type {
  ConfState,
  Entry,
  LogIndex,
  NodeId,
  RoleName,
  Snapshot,
  Term,
} from '../../../../src/core/types.ts'
import type { WriteBatch } from '../../../../src/storage/storage.ts'
import { History } from './history.ts'
import { Leadership, type Read } from './leadership.ts'
import { formatId, LogCopy } from './log-copy.ts'
import { ObservedNode, type Server } from './observed-node.ts'
import * as commits from './rules/commits.ts'
import * as durability from './rules/durability.ts'
import * as elections from './rules/elections.ts'
import * as membership from './rules/membership.ts'
import * as messages from './rules/messages.ts'
import * as reads from './rules/reads.ts'
import * as replication from './rules/replication.ts'
import * as snapshots from './rules/snapshots.ts'
import * as terms from './rules/terms.ts'

export class SafetyChecker {
  #history: History | null = null
  readonly #nodes = new Map<NodeId, ObservedNode>()
  /** Thrown after the current call returns, because a trace listener must not throw. */
  #violation: unknown = null

  get history(): History {
    if (this.#history === null) throw new Error('no server has started')
    return this.#history
  }

  started(server: Server): void {
    // The first server to start is an initial member.
    this.#history ??= new History(server.storage.confState().confState)
    const node = new ObservedNode(server, this.#history)

    // A lease outlasts a restart. A server without a stored term cannot have sent the response that grants
    // it.
    const previous = this.#nodes.get(server.id)
    if (previous !== undefined && node.stored.term > 0) node.leaseGrantedAt = previous.leaseGrantedAt
    this.#nodes.set(server.id, node)

    onCommit(node, server.node.status().commit)
    this.called(server)
  }

  received(server: Server, message: PeerMessage): void {
    const node = this.#nodeOf(server)
    node.message = message
    node.mayIgnoreMessage = messages.mayIgnore(node, message)
    if (messages.isRequest(message) && !node.mayIgnoreMessage) node.unansweredRequests.push(message)
    if (message.type === 'MsgReadIndex') node.leadership?.addRead(readOf(node, message.context))

    // A message of an earlier term proves nothing (§5.1).
    if (!('term' in message) || message.term < node.term) return
    if (message.type === 'MsgReadIndexResp') node.answeredReads.add(readOf(node, message.context))
    if (message.type === 'MsgHeartbeat' && node.usesLeases) node.leaseGrantedAt = server.ticks
    // A granted pre-vote carries the term for which it was requested.
    if (message.type === 'MsgPreVoteResp' && !message.reject && message.term === node.term + 1)
      node.receivedPreVotes.set(message.from, message.term)

    if (message.term > node.term) return
    if (message.type === 'MsgVoteResp' && !message.reject) node.receivedVotes.add(message.from)
    if (message.type === (node.role === 'candidate' ? 'MsgVoteResp' : 'MsgPreVoteResp') && message.reject)
      node.receivedRejections.add(message.from)
    if (message.type === 'MsgHeartbeatResp') node.leadership?.respondedAt.set(message.from, server.ticks)
    node.leadership?.received(message)
  }

  traced(server: Server, event: TraceEvent): void {
    try {
      onEvent(this.#nodeOf(server), event, this.#nodes)
    } catch (error) {
      this.#violation ??= error
    }
  }

  called(server: Server): void {
    if (this.#violation instanceof Error) throw this.#violation
    const node = this.#nodeOf(server)
    const status = server.node.status()

    assertTraceIsComplete(node, status)
    terms.remembersTermAndVote(node, status)
    terms.leadsOnlyItsTerm(node)
    membership.usesCommittedConfiguration(node, status)
    membership.reportsAppliedConfiguration(node, status)
    if (node.role === 'candidate') membership.campaignsInLatestConfiguration(node)

    const { leadership } = node
    if (leadership !== undefined) {
      replication.countsOnlyAcknowledgments(node, leadership, status)
      durability.countsItselfAfterWrite(node, status)
      commits.commitsOnceAcknowledged(node, status)
      confirmReads(node, leadership)
    }
    if (node.message !== null) onHandled(node, node.message)
  }

  idle(server: Server): void {
    messages.respondsToRequests(this.#nodeOf(server))
  }

  writing(server: Server, batch: WriteBatch): void {
    const node = this.#nodeOf(server)
    durability.syncsPersistentState(node, batch)
    if (batch.hardState !== null) durability.keepsStoredVote(node, batch.hardState)
  }

  synced(server: Server): void {
    const node = this.#nodeOf(server)
    node.syncedCommit = Math.max(node.syncedCommit, node.stored.commit)
  }

  sent(server: Server, message: PeerMessage): void {
    const node = this.#nodeOf(server)
    if (!('term' in message)) return
    node.unansweredRequests = node.unansweredRequests.filter(
      (request) => !messages.isResponseTo(request, message),
    )
    node.leadershipOf(message.term)?.sent(message, { tick: server.ticks, readCount: node.history.reads.size })

    terms.sendsRequestsOnlyAsLeader(node, message)
    if (message.type === 'MsgVote') {
      elections.reportsItsLastEntry(node, message)
      durability.storesLastEntryFirst(node, message)
      durability.storesVoteFirst(node, message.term, node.id)
    } else if (message.type === 'MsgVoteResp') {
      durability.storesTermFirst(node, message)
      if (!message.reject) durability.storesVoteFirst(node, message.term, message.to)
    } else if (message.type === 'MsgApp') {
      replication.sendsItsOwnLog(node, message)
    } else if (message.type === 'MsgSnap') {
      snapshots.equalsCommittedPrefix(node, message.snapshot)
    } else if (message.type === 'MsgTimeoutNow') {
      elections.transfersToUpToDateLog(node, message)
    } else if (message.type === 'MsgAppResp') {
      onAppendResponse(node, message)
    } else if (message.type === 'MsgHeartbeat') {
      commits.heartbeatCommitsOnlyMatch(node, message)
    } else if (message.type === 'MsgHeartbeatResp' && node.usesLeases) {
      durability.storesTermFirst(node, message)
    } else if (message.type === 'MsgReadIndexResp') {
      onReadAnswered(node, readOf(node, message.context), message.index)
    }
  }

  applied(server: Server, entry: Entry): void {
    const node = this.#nodeOf(server)
    commits.stateMachineSafety(node, entry)
    durability.appliesOnlyStoredEntries(node, entry)
    durability.syncsCommitBeforeChange(node, entry)
  }

  restored(server: Server, snapshot: Snapshot): void {
    snapshots.equalsCommittedPrefix(this.#nodeOf(server), snapshot)
  }

  readRequested(server: Server, context: Uint8Array, requireQuorum: boolean): void {
    const { history, leadership } = this.#nodeOf(server)
    const read = {
      context: contextText(context),
      reader: server.id,
      serial: history.reads.size,
      minIndex: history.commit,
      requireQuorum,
    }
    history.reads.set(read.context, read)
    leadership?.addRead(read)
  }

  readConfirmed(server: Server, context: Uint8Array, index: LogIndex): void {
    const node = this.#nodeOf(server)
    const read = readOf(node, context)
    // Without a valid response from a leader, the node has answered the read itself.
    if (!node.answeredReads.has(read)) onReadAnswered(node, read, index)
    reads.linearizability(node, read, index)
  }

  #nodeOf(server: Server): ObservedNode {
    const node = this.#nodes.get(server.id)
    if (node === undefined) throw new Error(`server ${server.id} was never started`)
    return node
  }
}

function onEvent(node: ObservedNode, event: TraceEvent, nodes: ReadonlyMap<NodeId, ObservedNode>): void {
  if (event.type === 'termChanged') onTermChange(node, event.term)
  else if (event.type === 'roleChanged') onRoleChange(node, event.to, nodes)
  else if (event.type === 'configChanged') onConfiguration(node, event.confState)
  else if (event.type === 'electionStarted') onElection(node, event.preVote)
  else if (event.type === 'electionLost') elections.concedesOnlyWhenDefeated(node)
  else if (event.type === 'voteGranted') onVote(node, node.message as MsgVote | MsgPreVote)
  else if (event.type === 'voteRejected') onRejection(node, node.message as MsgVote | MsgPreVote)
  else if (event.type === 'leaderElected') onElected(node)
  else if (event.type === 'steppedDown' && event.reason === 'no-quorum') onLostQuorum(node)
  else if (event.type === 'entriesAppended') for (const entry of event.entries) onAppend(node, entry)
  else if (event.type === 'appendRejected') replication.rejectsOnlyOnMismatch(node, node.message as MsgApp)
  else if (event.type === 'committed') onCommit(node, event.to)
  else if (event.type === 'snapshotRestored') onSnapshot(node, node.message as MsgSnap)
  else if (event.type === 'messageIgnored' || event.type === 'voteIgnored')
    messages.ignoresOnlyWithReason(node)
}

function onHandled(node: ObservedNode, message: PeerMessage): void {
  terms.adoptsLaterTerm(node)
  terms.followsLatestLeader(node)

  const isFromLeader =
    'term' in message &&
    message.term === node.term &&
    node.history.leaderships.get(node.term)?.id === message.from
  if (isFromLeader) node.leaderHeardAt = node.server.ticks
  if (isFromLeader || node.role === 'leader') node.firstPriorityRejectionAt = null

  if ((message.type === 'MsgApp' || message.type === 'MsgSnap') && message.term === node.term) {
    const end =
      message.type === 'MsgApp' ? message.prevLogIndex + message.entries.length : message.snapshot.index
    node.verifiedIndexes.push(Math.max(end, node.commit))
  }
  node.message = null
}

function onTermChange(node: ObservedNode, term: Term): void {
  terms.onlyIncreases(node, term)
  terms.skipsOnlyToSeenTerm(node, term)

  node.term = term
  node.vote = null
  node.receivedVotes.clear()
  node.leaderHeardAt = -Infinity
}

function onRoleChange(node: ObservedNode, role: RoleName, nodes: ReadonlyMap<NodeId, ObservedNode>): void {
  // A leader that is still in its term, and has not lost its quorum, can step down only for its removal.
  if (node.leadership?.hasLostQuorum === false) membership.leadsUntilRemovalIsStored(node, nodes)

  node.role = role
}

function onLostQuorum(node: ObservedNode): void {
  elections.keepsLeadingWithQuorum(node)

  if (node.leadership !== undefined) node.leadership.hasLostQuorum = true
}

function onConfiguration(node: ObservedNode, confState: ConfState): void {
  node.configuration = confState
  node.leadership?.reconfigured(confState)
}

function onElection(node: ObservedNode, isPreVote: boolean): void {
  membership.campaignsOnlyAsVoter(node)
  membership.campaignsInLatestConfiguration(node)
  snapshots.installsSnapshotBeforeElection(node)

  node.receivedRejections.clear()
  if (!isPreVote) onCampaign(node)
}

function onCampaign(node: ObservedNode): void {
  elections.votesOncePerTerm(node, node.id)
  elections.campaignsAfterPreVote(node)
  reads.honorsLease(node)

  node.vote = node.id
  node.campaigns.set(node.term, node.log.last)
}

function onVote(node: ObservedNode, request: MsgVote | MsgPreVote): void {
  elections.votesForUpToDateLog(node, request)
  if (request.type === 'MsgPreVote') return

  terms.actsOnlyOnCurrentTerm(node)
  elections.votesOncePerTerm(node, request.from)
  reads.honorsLease(node)

  node.vote = request.from
  // A vote restarts the election timer (figure 2), which also measures the time since the leader was heard.
  if (node.leaderHeardAt > -Infinity) node.leaderHeardAt = node.server.ticks
}

function onRejection(node: ObservedNode, request: MsgVote | MsgPreVote): void {
  elections.rejectsOnlyWithReason(node, request)

  if (!elections.mustReject(node, request)) node.firstPriorityRejectionAt ??= node.server.ticks
}

function onElected(node: ObservedNode): void {
  elections.winsWithQuorum(node)
  durability.storesVoteFirst(node, node.term, node.id)
  membership.campaignsInLatestConfiguration(node)
  elections.electionSafety(node)
  elections.leaderCompleteness(node)

  node.firstPriorityRejectionAt = null
  node.history.leaderships.set(node.term, new Leadership(node.id, node.log.clone()))
}

function onAppend(node: ObservedNode, entry: Entry): void {
  if (node.role === 'leader') {
    replication.leaderAppendOnly(node, entry)
    replication.startsTermWithNoOp(node, entry)
    membership.oneChangeAtATime(node, entry)
    membership.proposesOnlyValidChanges(node, entry)
    membership.acceptsProposalsOnlyAsMember(node, entry)
  } else {
    terms.actsOnlyOnCurrentTerm(node)
    replication.consistencyCheck(node, node.message as MsgApp)
    replication.truncatesOnlyOnConflict(node, entry)
    replication.keepsCommittedEntries(node, entry)
  }
  replication.logMatching(node, entry)

  node.history.entries.set(formatId(entry), { entry, previousTerm: node.log.term(entry.index - 1) })
  node.log.append(entry)
  node.leadership?.log.append(entry)
}

function onAppendResponse(node: ObservedNode, response: MsgAppResp): void {
  durability.storesTermFirst(node, response)
  // A response with match index 0 only tells a deposed leader the current term.
  if (!response.reject && response.match === 0) return

  const verified = node.verifiedIndexes.shift() ?? 0
  if (response.reject) return
  replication.acknowledgesOnlyVerifiedEntries(node, response.match, verified)
  durability.storesEntriesFirst(node, response.term, response.match)
}

function onCommit(node: ObservedNode, index: LogIndex): void {
  const { history, leadership } = node
  if (leadership === undefined) {
    commits.commitsOnlyVerifiedEntries(node, index)
  } else {
    commits.commitsWithQuorum(node, leadership, index)
    commits.commitsOnlyOwnTerm(node, index)
    while (history.commit < index)
      history.recordCommit(node.log.entry(history.commit + 1) as Entry, node.term)
  }

  for (let next = node.commit + 1; next <= index; next++) commits.agreesWithCommittedLog(node, next)
  node.commit = Math.max(node.commit, index)
}

function onSnapshot(node: ObservedNode, { snapshot }: MsgSnap): void {
  terms.actsOnlyOnCurrentTerm(node)
  snapshots.restoresOnlyAsFollower(node)
  snapshots.restoresOnlyNewerSnapshot(node, snapshot)
  snapshots.keepsMatchingLog(node, snapshot)
  snapshots.equalsCommittedPrefix(node, snapshot)

  node.log = new LogCopy({ index: snapshot.index, term: snapshot.term })
  node.commit = snapshot.index
}

function onReadAnswered(node: ObservedNode, read: Read, index: LogIndex): void {
  reads.readsAfterFirstCommit(node, read, index)
  reads.confirmsLeadership(node, read, index)

  node.history.answeredReads.add(read)
}

/**
 * Records which reads the leader may answer by now. The checker sees an answer only in a later Ready, when
 * the lease or the configuration that justified the answer may be gone.
 */
function confirmReads(node: ObservedNode, leadership: Leadership): void {
  for (const read of leadership.unconfirmedReads) {
    if (reads.hasProofOfLeadership(node, leadership, read)) leadership.unconfirmedReads.delete(read)
  }
}

function readOf(node: ObservedNode, context: Uint8Array): Read {
  const text = contextText(context)
  const read = node.history.reads.get(text)
  if (read === undefined) throw new Error(`server ${node.id} handles "${text}", which was never requested`)
  return read
}

/** Different contexts have different texts, even if they are not UTF-8. */
function contextText(context: Uint8Array): string {
  return encodeURI(String.fromCharCode(...context))
}

/** A change that the node did not trace would escape the rules. */
function assertTraceIsComplete(node: ObservedNode, { role, lastIndex, commit }: Status): void {
  if (role === node.role && lastIndex === node.log.last.index && commit === node.commit) return
  throw node.violation(
    'Every change is traced',
    `is ${role} with last index ${lastIndex} and commit index ${commit}, ` +
      `but its trace shows ${node.role}, ${node.log.last.index} and ${node.commit}`,
  )
}
