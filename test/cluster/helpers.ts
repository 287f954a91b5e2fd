/** Scenarios and assertions that several RaftNode test files share. */

import type { NodeId, TransportMessage } from 'quorate-raft'
import { encodeRequest } from '../../src/cluster/peers/rpc/request-envelope.ts'
import type { RpcRequest } from '../../src/cluster/peers/rpc/rpc.ts'
import { encodeEnvelope } from '../../src/cluster/state/envelope.ts'
import { deferred } from '../../src/common/time/async.ts'
import { type Host, ListMachine, type NodeCluster, type TestNode } from '../support/node-cluster.ts'

/** Returns `[0, 1, ..., length - 1]`. */
export function range(length: number): number[] {
  return Array.from({ length }, (_, i) => i)
}

/** Returns the error with which `promise` rejects. */
export function rejectionOf(promise: Promise<unknown>): Promise<Error> {
  return promise.then(
    (value) => Promise.reject(new Error(`Expected a rejection, got ${JSON.stringify(value)}`)),
    (error: unknown) => error as Error,
  )
}

/** Returns `'ok'`, the reason of a refusal, or the name of any other error. */
export function outcomeOf(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => 'ok',
    (error: unknown) => {
      const { name, reason } = error as Error & { readonly reason: string }
      return name === 'RefusedError' ? reason : name
    },
  )
}

/** Returns an object whose `outcome` changes from `'pending'` to that of {@link outcomeOf}. */
export function track(promise: Promise<unknown>): { outcome: string } {
  const tracked = { outcome: 'pending' }
  void outcomeOf(promise).then((outcome) => (tracked.outcome = outcome))
  return tracked
}

/** Proposes `count` commands at once: strings of `size` characters, or else consecutive numbers. */
export function fill(node: TestNode, count: number, size = 0): Promise<unknown[]> {
  return Promise.all(range(count).map((i) => node.propose(size === 0 ? i : 'x'.repeat(size))))
}

/** Crashes a follower and compacts the log of the leader, node 1, so that the follower needs a snapshot. */
export async function leaveBehind(cluster: NodeCluster, id: NodeId, count = 20, size = 0): Promise<void> {
  cluster.crash(id)
  // The leader retains the log for a follower that has responded recently.
  await cluster.sleep(400)
  await fill(cluster.node(1), count, size)
  await cluster.node(1).snapshot()
}

/**
 * Restarts a follower behind the leader's log, and resolves while it is restoring. Returns a function that
 * ends the restore.
 */
export async function holdInRestore(cluster: NodeCluster, id: NodeId): Promise<() => void> {
  await leaveBehind(cluster, id)
  await cluster.start(id)
  const { machine } = cluster.host(id)
  const gate = deferred()
  const restore = machine.restore.bind(machine)
  let isRestoring = false
  machine.restore = (bytes) => {
    isRestoring = true
    machine.items = ['incomplete']
    return gate.promise.then(() => restore(bytes))
  }
  await cluster.until(() => isRestoring)
  return gate.resolve
}

/** Holds a node's asynchronous disk calls. Returns a function that lets them proceed. */
export function stallDisk({ disk }: Host): () => void {
  const call = disk.call.bind(disk)
  const gate = deferred()
  disk.call = (...args) => void gate.promise.then(() => call(...args))
  return gate.resolve
}

/** A state machine whose commands and queries each block its process for `costMs`. */
export class SlowMachine extends ListMachine {
  readonly #work: () => void

  constructor({ clock }: Host, costMs: number) {
    super()
    this.#work = () => clock.advance(costMs)
  }

  override apply(command: unknown): unknown {
    this.#work()
    return super.apply(command)
  }

  override query(): unknown {
    this.#work()
    return super.query()
  }
}

/** Returns an array that collects the later messages of one type. They are dropped if `deliver` is false. */
export function recordMessages<Type extends TransportMessage['type']>(
  cluster: NodeCluster,
  type: Type,
  deliver = true,
): Extract<TransportMessage, { type: Type }>[] {
  const messages: TransportMessage[] = []
  cluster.filter = (message) => message.type !== type || (messages.push(message) > 0 && deliver)
  return messages as Extract<TransportMessage, { type: Type }>[]
}

/** Returns an array that collects the later requests of one type. */
export function recordRequests<Type extends RpcRequest['type']>(cluster: NodeCluster, type: Type) {
  const requests: RpcRequest[] = []
  cluster.intercept = (request, send) => {
    if (request.type === type) requests.push(request)
    return send()
  }
  return requests as (Extract<RpcRequest, { type: Type }> & { from: NodeId; to: NodeId })[]
}

/** Delivers requests of one type, and loses their responses and those of all polls. */
export function loseResponses(cluster: NodeCluster, type: RpcRequest['type']): void {
  cluster.intercept = async (request, send) => {
    const response = await send()
    if (request.type === type || request.type === 'poll') throw new Error('connection reset')
    return response
  }
}

/** Returns the data of a log entry whose encoded command is `text`. */
export function commandEntry(text: string): Uint8Array {
  const operation = {
    type: 'command',
    requestId: null,
    idempotencyKey: null,
    command: Buffer.from(text),
  } as const
  return encodeEnvelope({ incarnation: 1, proposal: 1, operation })
}

/**
 * Passes a request from `from` to a host, with the host's own fingerprint, and returns the parsed response.
 */
export async function forgeRequest(
  { handler, fingerprint }: Host,
  from: NodeId,
  request: RpcRequest,
  payloads: readonly Uint8Array[] = [],
): Promise<{ readonly value?: unknown; readonly error?: { message: string; reason?: string } }> {
  const response = await handler.handleRequest(from, encodeRequest({ request, fingerprint, payloads }))
  return JSON.parse(Buffer.from(response).toString()) as object
}
