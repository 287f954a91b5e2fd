/** The client behind the `submit` and `read` actions. Its keys and values are text. */

import type { Status } from '../../../../src/core/status.ts'
import type { DropReason } from '../../../../src/core/trace.ts'
import type { Term } from '../../../../src/core/types.ts'
import type { ClientResult } from '../env/applier.ts'
import type { SimNode } from '../env/node.ts'
import { encodeCommand, readCommand } from '../env/state-machine.ts'
import type { Simulation } from '../simulation.ts'
import type { Action } from './action.ts'
import type { EventReporter } from './event-reporter.ts'

type Request = Extract<Action, { kind: 'submit' | 'read' }>

interface Outcome {
  readonly status: ClientResult['status']
  readonly reason?: string
  readonly value?: string | null
}

/** A request that its node has accepted. */
interface Pending {
  readonly node: SimNode
  readonly isWrite: boolean
  hasEnded(): boolean
  /** Reports the outcome, unless the request has ended already. */
  end(outcome: Outcome): void
}

/** Client ids, keys and values start here, above those of the simulated clients. */
const firstNumber = 1_000_000
const commandLength = 24
const replaced = 'a new leader has replaced its entry'

export class Requests {
  readonly #sim: Simulation
  readonly #reporter: EventReporter
  /** The state machine stores integers, so each key and value is numbered by its position in this list. */
  readonly #texts: string[] = []
  #lastId = firstNumber

  constructor(sim: Simulation, reporter: EventReporter) {
    this.#sim = sim
    this.#reporter = reporter
  }

  /**
   * Sends a request and returns null. Like a message between nodes, it takes time to arrive, and can still
   * fail. If the node is a leader that would drop the request now, sends nothing and returns the reason.
   */
  send(node: SimNode, request: Request): DropReason | null {
    const { scheduler, config } = this.#sim
    const id = ++this.#lastId
    // Multiples of 4 are registers, not lists.
    const key = 4 * this.#numberOf(request.key)
    const data = request.kind === 'submit' ? this.#encode(id, key, request) : null

    // A leader accepts every read, even during a transfer.
    const leader = node.raw?.status()
    if (data !== null && leader?.role === 'leader') {
      const dropped = predictDrop(leader, data.length, config.raft.maxUncommittedSize)
      if (dropped !== null) return dropped
    }

    const delay = config.minDelayMs * 1000
    const content = { key: request.key, value: request.kind === 'submit' ? request.value : null }
    const arrival = scheduler.now + delay
    this.#reporter.emit({ type: 'requested', id, node: node.id, ...content, arrival })
    let isAccepted = false
    let hasEnded = false
    const end = (outcome: Outcome): void => {
      if (hasEnded) return
      hasEnded = true
      this.#reporter.emit({ type: 'responded', id, node: node.id, request: content, value: null, ...outcome })
    }
    const reply = (result: ClientResult): void => {
      const { status } = result
      if (status !== 'done') {
        // A node that crashes sends no response, not even to a read.
        const hasCrashed = isAccepted && !node.isUp
        const reason = explainFailure(node, status, data, isAccepted)
        return end({ status: hasCrashed ? 'unknown' : status, reason })
      }
      const number = data === null ? Number(result.value) : 0
      end({ status, value: this.#texts[number - firstNumber] ?? null })
    }
    scheduler.after(delay, () => {
      const result = data === null ? node.read(id, key, reply) : node.command(id, 1, data, reply)
      isAccepted = result === 'accepted'
      if (isAccepted) this.#watch({ node, isWrite: data !== null, hasEnded: () => hasEnded, end })
      else reply({ status: 'lost' })
      this.#reporter.markDirty(node.id)
    })
    return null
  }

  /**
   * Ends a request to which its node will not respond. A leader learns the outcome of its own requests even
   * after a long partition, so those have no timeout. Any other node may have lost the request, or forwarded
   * it in a message that was lost.
   */
  #watch(request: Pending): void {
    const { node } = request
    const { scheduler, config } = this.#sim
    const status = node.isPaused ? undefined : node.raw?.status()
    if (status?.role === 'leader') return this.#watchLeader(request, status.term)

    const reason = `n${node.id} has not responded within ${config.timeoutMs / 1000} s`
    scheduler.after(config.timeoutMs * 1000, () => request.end({ status: 'unknown', reason }))
  }

  /** Checks a request that its node has accepted as the leader of `term`, once per tick until it ends. */
  #watchLeader(request: Pending, term: Term): void {
    const { node, isWrite } = request
    if (request.hasEnded()) return
    // Terms never decrease along a log, so no entry of `term` can follow a committed one of a later term.
    if (isWrite && (node.machine?.term ?? 0) > term) return request.end({ status: 'lost', reason: replaced })

    const members = this.#sim.leader()?.raw?.status().progress
    const isRemoved = members?.every(({ id }) => id !== node.id) === true
    if (isRemoved && node.raw?.status().role !== 'leader')
      return request.end({ status: 'unknown', reason: `n${node.id} is no longer a member` })

    const { scheduler, config } = this.#sim
    scheduler.after(config.tickMs * 1000, () => this.#watchLeader(request, term))
  }

  /** The text follows the command as UTF-16, where the state machine takes it for padding. */
  #encode(client: number, key: number, request: Extract<Request, { kind: 'submit' }>): Uint8Array {
    const value = this.#numberOf(request.value)
    const command = encodeCommand({ kind: 'put', client, serial: 1, key, value, expected: 0 }, 0)
    const text = JSON.stringify([request.key, request.value])
    const units = Uint16Array.from({ length: text.length }, (_, index) => text.charCodeAt(index))
    return Uint8Array.from([...command, ...new Uint8Array(units.buffer)])
  }

  #numberOf(text: string): number {
    if (!this.#texts.includes(text)) this.#texts.push(text)
    return firstNumber + this.#texts.indexOf(text)
  }
}

function explainFailure(
  node: SimNode,
  status: 'lost' | 'unknown',
  command: Uint8Array | null,
  wasAccepted: boolean,
): string {
  const name = `n${node.id}`
  if (!node.isUp) return `${name} is down`
  if (!wasAccepted) return node.isLeaderless ? `${name} knows no leader` : `${name} has dropped the request`
  if (command === null) return 'the leader has changed before it could confirm the read'
  return status === 'lost' ? replaced : 'a snapshot has replaced its entry'
}

/**
 * Returns why a leader would drop a command of `size` bytes, or null. This repeats `dropReason` in
 * `src/core/raft/proposal.ts`, because calling `propose` would append the command before it has arrived.
 */
function predictDrop(leader: Status, size: number, maxUncommittedSize: number): DropReason | null {
  const { progress, transferee, uncommittedSize } = leader
  if (!progress.some(({ id }) => id === leader.id)) return 'removed'
  if (transferee !== null) return 'transferring'
  return uncommittedSize > 0 && uncommittedSize + size > maxUncommittedSize ? 'overloaded' : null
}

/** Returns the key that an entry's command writes and the new value, or null if `data` is not a command. */
export function readWrite(data: Uint8Array): { readonly key: string; readonly value: string } | null {
  const command = readCommand(data)
  if (command === null) return null
  if (command.client < firstNumber)
    return { key: `k${command.key}`, value: `${command.kind === 'append' ? '…' : ''}${command.value}` }
  const units = new Uint16Array(data.slice(commandLength).buffer)
  const text = Array.from(units, (unit) => String.fromCharCode(unit)).join('')
  const [key, value] = JSON.parse(text) as [string, string]
  return { key, value }
}
