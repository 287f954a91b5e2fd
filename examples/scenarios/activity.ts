/** What a node reports about its work: the calls that feed `RawNode`, and the steps of its Ready loop. */

import {
  type CampaignResult,
  type ConfChangeProposal,
  type ConfChangeResult,
  type Entry,
  type Message,
  type NodeId,
  type PeerMessage,
  type ProposeResult,
  type RaftOptions,
  RawNode,
  type ReadIndexResult,
  type Ready,
  type Snapshot,
  type TransferResult,
} from 'quorate-raft'
import { formatData } from './command.ts'

/** A call such as `tick()`, which changes only the memory of `RawNode` and may leave work for the Ready loop. */
interface Input {
  readonly type: 'input'
  readonly call: string
}

/** A step that the Ready loop has taken. `advance` is the last step of each Ready. */
export type ReadyStep =
  | { readonly type: 'send' | 'sendAfterWrite'; readonly messages: readonly PeerMessage[] }
  | { readonly type: 'store'; readonly write: Pick<Ready, 'hardState' | 'entries' | 'snapshot' | 'mustSync'> }
  | { readonly type: 'apply'; readonly snapshot: Snapshot | null; readonly entries: readonly Entry[] }
  | { readonly type: 'advance'; readonly ready: Ready }

export type Activity = Input | ReadyStep
export type Report = (activity: Activity) => void

/** A `RawNode` that reports each input, so that the output can name the cause of a Ready. */
export class ReportingRawNode extends RawNode {
  readonly #input: (call: string) => void

  constructor(options: RaftOptions, report: Report) {
    super(options)
    this.#input = (call) => report({ type: 'input', call })
  }

  override tick(): void {
    this.#input('tick()')
    super.tick()
  }

  override step(message: Message): ReturnType<RawNode['step']> {
    this.#input(`step(${message.type} from node ${message.from})`)
    return super.step(message)
  }

  override campaign(): CampaignResult {
    this.#input('campaign()')
    return super.campaign()
  }

  override propose(data: Uint8Array): ProposeResult {
    this.#input(`propose(${formatData(data)})`)
    return super.propose(data)
  }

  override proposeConfChange(change: ConfChangeProposal): ConfChangeResult {
    this.#input('proposeConfChange()')
    return super.proposeConfChange(change)
  }

  override readIndex(context: Uint8Array, requireQuorum?: boolean): ReadIndexResult {
    this.#input('readIndex()')
    return super.readIndex(context, requireQuorum)
  }

  override transferLeadership(target: NodeId): TransferResult {
    this.#input(`transferLeadership(${target})`)
    return super.transferLeadership(target)
  }

  override reportSnapshot(id: NodeId, outcome: 'finish' | 'failure'): void {
    this.#input(`reportSnapshot(${id}, '${outcome}')`)
    super.reportSnapshot(id, outcome)
  }
}
