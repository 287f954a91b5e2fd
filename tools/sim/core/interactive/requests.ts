/** The client behind the `submit` and `read` actions. Its keys and values are text. */

import type { Status } from '../../../../src/core/status.ts'
import type { DropReason } from '../../../../src/core/trace.ts'
import type { ClientResult } from '../env/applier.ts'
import type { SimNode } from '../env/node.ts'
import { encodeCommand, readCommand } from '../env/state-machine.ts'
import type { Simulation } from '../simulation.ts'
import type { Action } from './action.ts'
import type { EventReporter } from './event-reporter.ts'

type Request = Extract<Action, { kind: 'submit' | 'read' }>

/** Client ids, keys and values start here, above those of the simulated clients. */
const firstNumber = 1_000_000
const commandLength = 24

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
    const written = request.kind === 'submit' ? request.value : null
    const arrival = scheduler.now + delay
    this.#reporter.emit({ type: 'requested', id, node: node.id, key: request.key, value: written, arrival })
    let isAccepted = false
    let hasResponded = false
    const reply = (result: ClientResult): void => {
      if (hasResponded) return
      hasResponded = true
      const number = request.kind === 'read' && result.status === 'done' ? Number(result.value) : 0
      const value = this.#texts[number - firstNumber] ?? null
      const { status } = result
      const reason = status === 'done' ? {} : { reason: explainFailure(node, status, data, isAccepted) }
      this.#reporter.emit({ type: 'responded', id, node: node.id, status, value, ...reason })
    }
    scheduler.after(delay, () => {
      const result = data === null ? node.read(id, key, reply) : node.command(id, 1, data, reply)
      if (result === 'rejected') reply({ status: 'lost' })
      else isAccepted = true
      this.#reporter.markDirty(node.id)
    })
    return null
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
  return status === 'lost' ? 'a new leader has replaced its entry' : 'a snapshot has replaced its entry'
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
