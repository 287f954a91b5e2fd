/**
 * The interface between a node and the code that embeds it: `openNode` and the test cluster. That code uses
 * `RaftNode` for everything public, and `EmbeddedNode` for the rest. It cannot reach the node's parts.
 */

import { isMember, memberIds } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import type { CallOptions } from '../api/options.ts'
import type { ReplacedData } from '../api/replaced-data.ts'
import { isEmpty } from '../peers/identity/metadata.ts'
import type { Config } from '../runtime/config.ts'
import { beginRequest } from './call-options.ts'
import type { Rejoin } from './join.ts'
import { keepRecordCurrent, type RecordStore } from './member-record.ts'
import type { NodeParts } from './node-parts.ts'

/** What the owner of a node's storage, such as `openNode` or a test cluster, adds to the node's options. */
export interface Embedding {
  /** Set if the node replaces a member whose data was unusable. */
  readonly rejoin: Rejoin | null
  /**
   * Lets a node whose options list no peers have other members. That is otherwise refused, because after
   * losing its storage the node would create a second cluster.
   */
  readonly neverLosesStorage?: boolean
  /** Whether a new cluster's revisions start from the time, to exceed earlier clusters' fencing tokens. */
  readonly startsRevisionsFromTime?: boolean
  /** Saves an on-disk state machine's data from outside the cluster before a snapshot replaces it. */
  readonly replacedData?: ReplacedData
  /** Called once the transport has started, before the node has joined. */
  readonly onStarted: (node: EmbeddedNode) => void
}

export const notEmbedded: Embedding = { rejoin: null, onStarted() {} }

/**
 * What a node tells the `quorate-raft` command, as part of `MemberView` (`node/admin/protocol.ts`). A new
 * field must be optional, because members of earlier releases do not send it.
 */
export interface NodeFacts {
  readonly confIndex: number
  /** The most voters that the cluster has had. */
  readonly mostVoters: number
  readonly lastIndex: number
  readonly lastTerm: number
  /** The timestamp of the last applied command, which may be that of a timer or a lease, or 0. */
  readonly lastWriteAt: number
  /** The running voters that this member ignores, because their data was rolled back. */
  readonly rolledBack: readonly string[]
  /** The running members whose data directory was deleted or moved, or replaced by a copy. */
  readonly withoutDirectory: readonly string[]
  /** Whether commands are refused, in this member's view, because too many voters lost their directories. */
  readonly refusesCommands: boolean
  /** The pairs of members whose connection for entries and commands keeps failing. */
  readonly failingLinks: readonly { readonly from: string; readonly to: string }[]
  /** The member's quota, or `null` if it is infinite. */
  readonly maxDataBytes: number | null
  readonly maxCommandBytes: number
}

export interface EmbeddedNode {
  readonly config: Config<'name' | 'clock' | 'log' | 'stateMachine' | 'maxCommandBytes' | 'limits'>
  /** Only the test cluster uses `failure` and `stop`, to notice a failure and to imitate a crash. */
  readonly lifecycle: Pick<NodeParts['lifecycle'], 'hasStopped' | 'onStopped' | 'failure' | 'stop'>
  /** The revoked member names that this node has applied. */
  readonly revocations: Pick<NodeParts['revocations'], 'areKnown' | 'has'>
  /** Tells whether only a CRC-32, which a client could forge, identifies an idempotency key's command. */
  readonly keys: Pick<NodeParts['applier'], 'formatLevel' | 'lacksDigest'>
  /** The open connections of clients, which the metrics count. Each adds and removes itself. */
  readonly clients: Set<object>
  /** `null` until the node has a cluster. */
  clusterId(): string | null
  /** Returns the address that the applied membership records for a member. */
  addressOf(id: NodeId): string | undefined
  facts(): NodeFacts
  /** Resolves once the node has applied everything that was committed before the call. It uses no lease. */
  barrier(options: CallOptions): Promise<unknown>
  /**
   * Reports the peers to which this node's connection for entries and commands keeps failing. The other
   * members must know, because the same fault may keep the `quorate-raft` command from reaching this node.
   */
  reportFailingLinks(failingPeers: () => readonly NodeId[]): void
  /** Tells the cluster whether this node's data directory has been deleted, moved or replaced by a copy. */
  reportDirectory(isLost: boolean): void
  /**
   * Stores the cluster's name in the metadata, but only once the node knows a leader, so that a mistyped name
   * can be corrected after a failed start. The log must not be empty either, because the next start would
   * conclude from a stored name and an empty log that the log was lost.
   */
  recordClusterName(name: string): void
  /** Saves the node's cluster and the addresses of its peers whenever they change, until the node stops. */
  keepRecordCurrent(store: RecordStore): void
}

export function toEmbeddedNode(parts: NodeParts): EmbeddedNode {
  const { applier, core, identity, tasks } = parts
  return {
    config: parts.config,
    lifecycle: parts.lifecycle,
    revocations: parts.revocations,
    keys: applier,
    clients: parts.monitor.clients,
    clusterId: () => identity.clusterId,
    addressOf: (id) => applier.membership.addresses.get(id),
    facts: () => factsOf(parts),
    barrier: (options) => parts.reads.barrier('linearizable', beginRequest(parts, options)),
    reportFailingLinks: (failingPeers) =>
      parts.reports.provide('failingLinks', () => {
        const ids = failingPeers().filter((id) => isMember(applier.membership.confState, id))
        return ids.length > 0 ? ids : undefined
      }),
    reportDirectory: (isLost) => parts.directories.record(isLost),
    recordClusterName: (name) =>
      tasks.pollAfterPasses(() => {
        if (core.leader === null || isEmpty(parts.config.storage)) return false
        void tasks.spawn(identity.setClusterName(name))
        return true
      }),
    keepRecordCurrent: (store) => keepRecordCurrent(parts, store),
  }
}

function factsOf(parts: NodeParts): NodeFacts {
  const { applier, config, directories, incarnations, liveness, reports, peers } = parts
  const { confIndex, confState, mostVoters = 0 } = applier.membership
  const lastIndex = config.storage.lastIndex()
  const lastTerm = config.storage.term(lastIndex) as number
  const nameOf = (id: NodeId): string => peers.nameOf(id)
  const running = memberIds(confState).filter((id) => liveness.isAlive(id))
  return {
    confIndex,
    mostVoters,
    lastIndex,
    lastTerm,
    lastWriteAt: applier.time.timestamp,
    rolledBack: confState.voters.filter((id) => incarnations.isRolledBack(id)).map(nameOf),
    withoutDirectory: running.filter((id) => reports.latest(id)?.hasLostDirectory === true).map(nameOf),
    refusesCommands: directories.refusal() !== null,
    failingLinks: running.flatMap((from) => {
      const targets = reports.latest(from)?.failingLinks ?? []
      return targets.map((to) => ({ from: nameOf(from), to: nameOf(to) }))
    }),
    maxDataBytes: config.maxDataBytes === Infinity ? null : config.maxDataBytes,
    maxCommandBytes: config.maxCommandBytes,
  }
}
