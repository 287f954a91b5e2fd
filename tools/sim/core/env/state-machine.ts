/**
 * The simulated state machine: registers and lists by key, with client sessions that deduplicate retried
 * commands (§8).
 */

import type { LogIndex, Term } from '../../../../src/core/types.ts'
import { mix } from '../../common/env/rng.ts'

/** Sets a register, compares and swaps a register, or appends to a list. */
export type CommandKind = 'put' | 'cas' | 'append'

/** A client command for the simulated state machine. */
export interface Command {
  readonly kind: CommandKind
  readonly client: number
  /** The client's serial number for the command. A retry reuses it. */
  readonly serial: number
  readonly key: number
  /** Nonzero and unique in a run, so a read identifies the write that it observed. */
  readonly value: number
  /** For `cas`, the expected value. 0 means unset. */
  readonly expected: number
}

/** The outcome of applying a command. `result` is 1 on success and 0 for a `cas` mismatch. */
export interface ApplyResult {
  readonly client: number
  readonly serial: number
  readonly result: number
  /** True if the command was applied before and `result` comes from the session. */
  readonly isDuplicate: boolean
}

interface Session {
  readonly serial: number
  readonly result: number
}

const commandKinds: readonly CommandKind[] = ['put', 'cas', 'append']
const commandWords = 6

/** Returns whether `key` holds a list rather than a register. */
export function isList(key: number): boolean {
  return key % 4 === 3
}

/** Encodes a command, followed by `padding` bytes rounded down to a multiple of 4. */
export function encodeCommand(command: Command, padding: number): Uint8Array {
  const words = new Uint32Array(commandWords + (padding >> 2))
  words[0] = commandKinds.indexOf(command.kind)
  words[1] = command.client
  words[2] = command.serial
  words[3] = command.key
  words[4] = command.value
  words[5] = command.expected
  return new Uint8Array(words.buffer)
}

/** Decodes the payload of a simulated entry. Returns null if it is not a command. */
export function readCommand(bytes: Uint8Array): Command | null {
  if (bytes.length < 4 * commandWords || bytes.byteOffset % 4 !== 0) return null
  const command = decodeCommand(bytes)
  return commandKinds.includes(command.kind) ? command : null
}

function decodeCommand(bytes: Uint8Array): Command {
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset, commandWords)
  const word = (at: number): number => words[at] as number
  return {
    kind: commandKinds[word(0)] as CommandKind,
    client: word(1),
    serial: word(2),
    key: word(3),
    value: word(4),
    expected: word(5),
  }
}

export class SimStateMachine {
  index: LogIndex = 0
  term: Term = 0
  readonly #registers = new Map<number, number>()
  readonly #lists = new Map<number, number[]>()
  readonly #sessions = new Map<number, Session>()
  #digest = 0

  /** An incrementally maintained hash of the state. */
  get digest(): number {
    return this.#digest
  }

  /** Returns the contents of a list, or the value of a register (0 if unset). */
  read(key: number): number | readonly number[] {
    return isList(key) ? (this.#lists.get(key) ?? []).slice() : (this.#registers.get(key) ?? 0)
  }

  apply(bytes: Uint8Array): ApplyResult {
    const command = decodeCommand(bytes)
    const { client, serial } = command
    const session = this.#sessions.get(client)
    // A client can retry a command while its first attempt is still uncommitted, so both copies can enter the
    // log. A check at proposal time would not see the first copy in the session yet. At this point every
    // replica has applied the same entries, so all of them skip the second copy (§8).
    if (session !== undefined && session.serial >= serial)
      return { client, serial, result: session.result, isDuplicate: true }
    const result = this.#execute(command)
    this.#setSession(client, { serial, result })
    return { client, serial, result, isDuplicate: false }
  }

  snapshot(): Uint8Array {
    const words: number[] = [
      this.index,
      this.term,
      this.#registers.size,
      this.#lists.size,
      this.#sessions.size,
    ]
    for (const key of sortedKeys(this.#registers)) words.push(key, this.#registers.get(key) as number)
    for (const key of sortedKeys(this.#lists)) {
      const values = this.#lists.get(key) as number[]
      words.push(key, values.length, ...values)
    }
    for (const client of sortedKeys(this.#sessions)) {
      const { serial, result } = this.#sessions.get(client) as Session
      words.push(client, serial, result)
    }
    return new Uint8Array(Uint32Array.from(words).buffer)
  }

  static restore(bytes: Uint8Array): SimStateMachine {
    const machine = new SimStateMachine()
    if (bytes.length === 0) return machine
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >> 2)
    let at = 0
    const next = (): number => words[at++] as number
    machine.index = next()
    machine.term = next()
    const [registers, lists, sessions] = [next(), next(), next()]
    for (let i = 0; i < registers; i++) machine.#setRegister(next(), next())
    for (let i = 0; i < lists; i++) {
      const key = next()
      for (let length = next(); length > 0; length--) machine.#append(key, next())
    }
    for (let i = 0; i < sessions; i++) machine.#setSession(next(), { serial: next(), result: next() })
    return machine
  }

  #execute({ kind, key, value, expected }: Command): number {
    if (kind === 'append') this.#append(key, value)
    else if (kind === 'put' || (this.#registers.get(key) ?? 0) === expected) this.#setRegister(key, value)
    else return 0
    return 1
  }

  #setRegister(key: number, value: number): void {
    const before = this.#registers.get(key)
    if (before !== undefined) this.#digest ^= mix(key, before)
    this.#registers.set(key, value)
    this.#digest ^= mix(key, value)
  }

  #append(key: number, value: number): void {
    let values = this.#lists.get(key)
    if (values === undefined) this.#lists.set(key, (values = []))
    values.push(value)
    this.#digest ^= mix(mix(key, values.length), value)
  }

  #setSession(client: number, session: Session): void {
    const before = this.#sessions.get(client)
    if (before !== undefined) this.#digest ^= mix(mix(client, before.serial), before.result)
    this.#sessions.set(client, session)
    this.#digest ^= mix(mix(client, session.serial), session.result)
  }
}

/** Sorts the keys, so that equal states produce identical snapshots. */
function sortedKeys(map: ReadonlyMap<number, unknown>): Uint32Array {
  return Uint32Array.from(map.keys()).sort()
}
