/** A member that runs etcd-io/raft or raft-rs in a child process, controlled by JSON lines on stdin and stdout. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { ConfState, LogIndex, NodeId } from 'quorate'
import type { AddressBook } from './framed-transport.ts'
import { type Command, encodeCommand, type Dump } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { timing } from './timing.ts'

export interface ForeignMemberOptions {
  /** Display name of the implementation. */
  readonly implementation: string
  readonly program: string
  /** Additional command-line arguments. */
  readonly args: readonly string[]
  readonly directory: string
  readonly addresses: AddressBook
  readonly voters: readonly NodeId[]
  readonly log: (line: string) => void
}

interface PendingRequest {
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

/** A line of the child's stdout. The first line reports the listening port and has no id; it is handled as response 0. */
interface ControlResponse {
  readonly listening?: number
  readonly id?: number
  readonly result?: unknown
  readonly error?: string
}

export class ForeignMember implements Member {
  readonly isForeign = true
  readonly id: NodeId
  readonly #options: ForeignMemberOptions
  readonly #pending = new Map<number, PendingRequest>()
  #child: ChildProcess | null = null
  #lastRequestId = 0
  #stderr = ''
  crashReason: string | null = null

  constructor(id: NodeId, options: ForeignMemberOptions) {
    this.id = id
    this.#options = options
  }

  get implementation(): string {
    return this.#options.implementation
  }

  get isRunning(): boolean {
    return this.#child !== null
  }

  async start(): Promise<void> {
    const { program, args, directory, voters, addresses, log } = this.#options
    const isInitialVoter = voters.includes(this.id)
    const child = spawn(
      program,
      [
        `--id=${this.id}`,
        `--data=${directory}`,
        `--tick-ms=${timing.tickMs}`,
        `--heartbeat=${timing.heartbeatTicks}`,
        `--election=${timing.electionTicks}`,
        `--voters=${isInitialVoter ? voters.join() : ''}`,
        ...args,
      ],
      { stdio: ['pipe', 'pipe', 'pipe'] },
    )
    this.#child = child
    this.crashReason = null
    this.#stderr = ''
    child.stdin.on('error', () => {})
    child.on('error', (error) => this.#onExit(child, error.message))
    child.on('exit', (code, signal) => this.#onExit(child, `exit code ${code}, signal ${signal}`))
    createInterface({ input: child.stderr }).on('line', (line) => {
      this.#stderr = `${this.#stderr}${line}\n`.slice(-4000)
      log(line)
    })
    const port = await new Promise<number>((resolve, reject) => {
      this.#pending.set(0, { resolve: resolve as (result: unknown) => void, reject })
      createInterface({ input: child.stdout }).on('line', (line) =>
        this.#onResponse(JSON.parse(line) as ControlResponse),
      )
    })
    addresses.set(this.id, `127.0.0.1:${port}`)
  }

  /** Sends the address book to the child. Call it after any node starts, because each start binds a new port. */
  async sendAddresses(): Promise<void> {
    await this.#request('peers', { addresses: Object.fromEntries(this.#options.addresses) })
  }

  async kill(): Promise<void> {
    const child = this.#child
    if (child === null) return
    this.#child = null
    const exited = once(child, 'exit')
    child.kill('SIGKILL')
    await exited
    this.#rejectPending('process was killed')
  }

  async status(): Promise<MemberStatus> {
    const { leader, confState, ...status } = (await this.#request('status', {})) as MemberStatus
    return { ...status, leader: leader === 0 ? null : leader, confState: sortConfState(confState) }
  }

  async dump(): Promise<Dump> {
    return (await this.#request('dump', {})) as Dump
  }

  async write(command: Command): Promise<void> {
    await this.#request('propose', { command: new TextDecoder().decode(encodeCommand(command)) })
  }

  async read(key: string): Promise<string> {
    return (await this.#request('read', { key })) as string
  }

  async transferLeadership(to: NodeId): Promise<void> {
    await this.#request('transfer', { to })
  }

  async changeConfig(changes: readonly Change[]): Promise<void> {
    await this.#request('change', { changes })
  }

  async compact(): Promise<LogIndex> {
    return (await this.#request('snapshot', {})) as number
  }

  #request(op: string, params: object): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const child = this.#child
      if (child === null) {
        reject(new Error(`Node ${this.id} is not running`))
        return
      }
      const id = ++this.#lastRequestId
      const timer = setTimeout(() => {
        this.#pending.delete(id)
        reject(new Error(`Node ${this.id}: ${op} request timed out`))
      }, 2 * timing.requestTimeoutMs)
      const settle = <T>(callback: (value: T) => void): ((value: T) => void) => {
        return (value) => {
          clearTimeout(timer)
          callback(value)
        }
      }
      this.#pending.set(id, { resolve: settle(resolve), reject: settle(reject) })
      child.stdin?.write(`${JSON.stringify({ id, op, ...params })}\n`)
    })
  }

  #onResponse({ listening, id = 0, result, error }: ControlResponse): void {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    if (error === undefined) pending?.resolve(listening ?? result)
    else pending?.reject(new Error(`Node ${this.id}: ${error}`))
  }

  #onExit(child: ChildProcess, cause: string): void {
    if (this.#child !== child) return
    this.#child = null
    this.crashReason = `process exited unexpectedly (${cause}):\n${this.#stderr.trim()}`
    this.#rejectPending(this.crashReason)
  }

  #rejectPending(reason: string): void {
    for (const { reject } of this.#pending.values()) reject(new Error(`Node ${this.id}: ${reason}`))
    this.#pending.clear()
  }
}

/** Sorts the id lists as quorate does, so that configurations can be compared. */
function sortConfState({ voters, votersOutgoing, learners, learnersNext, autoLeave }: ConfState): ConfState {
  const sort = (ids: readonly NodeId[]): NodeId[] => ids.toSorted((a, b) => a - b)
  return {
    voters: sort(voters),
    votersOutgoing: sort(votersOutgoing),
    learners: sort(learners),
    learnersNext: sort(learnersNext),
    autoLeave,
  }
}
