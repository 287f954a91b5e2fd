import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import type { RawNode } from '../../../../src/core/raw-node.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Disk } from '../env/disk.ts'
import { SafetyChecker } from '../safety/checker.ts'
import type { Server } from '../safety/observed-node.ts'
import type { Observer } from '../world.ts'
import type { CheckerContext } from './context.ts'

type TickedServer = Server & { ticks: number }

/**
 * Passes the events of a run to the checker of Raft's rules. The invariants detect bad states, while the
 * rules detect illegal steps, even those that happen to do no harm.
 */
export class RuleObserver implements Partial<Observer> {
  readonly #context: CheckerContext
  readonly #safety = new SafetyChecker()
  /** The latest start of each node. */
  readonly #servers = new Map<NodeId, TickedServer>()

  constructor(context: CheckerContext) {
    this.#context = context
  }

  started(id: NodeId, { durable }: Disk): void {
    const { raft, priorities } = this.#context.config
    const server = {
      id,
      node: this.#context.raw(id) as RawNode,
      storage: {
        hardState: () => durable.hardState,
        confState: () => durable.confState,
        firstIndex: () => durable.firstIndex,
        lastIndex: () => durable.lastIndex,
        term: durable.term.bind(durable),
        entries: durable.entries.bind(durable),
      },
      options: { ...raft, priority: priorities[id - 1] ?? 0 },
      ticks: this.#servers.get(id)?.ticks ?? 0,
    }
    this.#servers.set(id, server)
    this.#checker?.started(server)
  }

  traced(event: TraceEvent): void {
    // The constructor of a RawNode emits events before the node has started.
    if (this.#context.raw(event.node) !== null) this.#checker?.traced(this.#server(event.node), event)
  }

  received(id: NodeId, message: Message): void {
    if (isFromPeer(id, message)) this.#checker?.received(this.#server(id), message)
  }

  ticking(id: NodeId): void {
    this.#server(id).ticks++
  }

  called(id: NodeId): void {
    this.#checker?.called(this.#server(id))
  }

  /** One piece of work can apply several changes, each of which may confirm reads. */
  configured(id: NodeId): void {
    this.called(id)
  }

  sent(id: NodeId, message: PeerMessage): void {
    this.#checker?.sent(this.#server(id), message)
  }

  synced(id: NodeId): void {
    this.#checker?.synced(this.#server(id))
  }

  applied(id: NodeId, entry: Entry): void {
    this.#checker?.applied(this.#server(id), entry)
  }

  readRequested(id: NodeId, context: Uint8Array): void {
    this.#checker?.readRequested(this.#server(id), context, false)
  }

  readConfirmed(id: NodeId, context: Uint8Array, index: LogIndex): void {
    this.#checker?.readConfirmed(this.#server(id), context, index)
  }

  /** Null once a rule has been switched, because the nodes then take illegal steps on purpose. */
  get #checker(): SafetyChecker | null {
    return this.#context.isChecked ? this.#safety : null
  }

  #server(id: NodeId): TickedServer {
    return this.#servers.get(id) as TickedServer
  }
}

/** Returns false for a misrouted message, and for a response of the node's own storage. */
function isFromPeer(id: NodeId, message: Message): message is PeerMessage {
  if (message.type === 'MsgStorageAppendResp' || message.type === 'MsgStorageApplyResp') return false
  // A forwarded request keeps its sender, and may be relayed back to it.
  return (
    message.to === id &&
    (message.from !== id || !message.type.endsWith('Resp') || message.type === 'MsgReadIndexResp')
  )
}
