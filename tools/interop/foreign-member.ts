/** A node that another program runs, in a process of its own: what it is to do is written to it line by line. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { ConfState, LogIndex, NodeId } from 'quorate'
import type { AddressBook } from './framed-transport.ts'
import { type Command, encodeCommand, type Image } from './machine.ts'
import type { Change, Member, MemberStatus } from './member.ts'
import { timing } from './timing.ts'

/** How to run one. */
export interface ForeignSettings {
  /** What it runs on, for people. */
  readonly kind: string
  readonly program: string
  /** Arguments that only this one has. */
  readonly args: readonly string[]
  readonly directory: string
  readonly book: AddressBook
  readonly voters: readonly NodeId[]
  readonly log: (line: string) => void
}

interface Waiting {
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

/** A line that it writes: where it listens, or an answer. */
interface Line {
  readonly listening?: number
  readonly number?: number
  readonly result?: unknown
  readonly error?: string
}

export class ForeignMember implements Member {
  readonly isForeign = true
  readonly id: NodeId
  readonly #settings: ForeignSettings
  readonly #waiting = new Map<number, Waiting>()
  #child: ChildProcess | null = null
  #count = 0
  #stderr = ''
  diedOf: string | null = null

  constructor(id: NodeId, settings: ForeignSettings) {
    this.id = id
    this.#settings = settings
  }

  get kind(): string {
    return this.#settings.kind
  }

  get isRunning(): boolean {
    return this.#child !== null
  }

  async start(): Promise<void> {
    const { program, args, directory, voters, book, log } = this.#settings
    const isFirst = voters.includes(this.id)
    const child = spawn(
      program,
      [
        `--id=${this.id}`,
        `--data=${directory}`,
        `--tick-ms=${timing.tickMs}`,
        `--heartbeat=${timing.heartbeatTicks}`,
        `--election=${timing.electionTicks}`,
        `--voters=${isFirst ? voters.join() : ''}`,
        ...args,
      ],
      { stdio: ['pipe', 'pipe', 'pipe'] },
    )
    this.#child = child
    this.diedOf = null
    this.#stderr = ''
    child.stdin.on('error', () => {})
    child.on('error', (error) => this.#ended(child, error.message))
    child.on('exit', (code, signal) => this.#ended(child, `exit code ${code}, signal ${signal}`))
    createInterface({ input: child.stderr }).on('line', (line) => {
      this.#stderr = `${this.#stderr}${line}\n`.slice(-4000)
      log(line)
    })
    const port = await new Promise<number>((resolve, reject) => {
      this.#waiting.set(0, { resolve: resolve as (result: unknown) => void, reject })
      createInterface({ input: child.stdout }).on('line', (line) => this.#take(JSON.parse(line) as Line))
    })
    book.set(this.id, `127.0.0.1:${port}`)
  }

  /** Says where the others are: to be called whenever a node has started. */
  async tellAddresses(): Promise<void> {
    await this.#ask('peers', { addresses: Object.fromEntries(this.#settings.book) })
  }

  async end(): Promise<void> {
    const child = this.#child
    if (child === null) return
    this.#child = null
    const exited = once(child, 'exit')
    child.kill('SIGKILL')
    await exited
    this.#fail('it was killed')
  }

  async status(): Promise<MemberStatus> {
    const { leader, confState, ...status } = (await this.#ask('status', {})) as MemberStatus
    return { ...status, leader: leader === 0 ? null : leader, confState: sorted(confState) }
  }

  async image(): Promise<Image> {
    return (await this.#ask('image', {})) as Image
  }

  async write(command: Command): Promise<void> {
    await this.#ask('propose', { command: new TextDecoder().decode(encodeCommand(command)) })
  }

  async read(key: string): Promise<string> {
    return (await this.#ask('read', { key })) as string
  }

  async transfer(to: NodeId): Promise<void> {
    await this.#ask('transfer', { to })
  }

  async change(changes: readonly Change[]): Promise<void> {
    await this.#ask('change', { changes })
  }

  async compact(): Promise<LogIndex> {
    return (await this.#ask('snapshot', {})) as number
  }

  #ask(what: string, order: object): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const child = this.#child
      if (child === null) {
        reject(new Error(`Node ${this.id} is not running`))
        return
      }
      const number = ++this.#count
      const timer = setTimeout(() => {
        this.#waiting.delete(number)
        reject(new Error(`Node ${this.id} does not answer: ${what}`))
      }, 2 * timing.patienceMs)
      const settle = <T>(act: (value: T) => void): ((value: T) => void) => {
        return (value) => {
          clearTimeout(timer)
          act(value)
        }
      }
      this.#waiting.set(number, { resolve: settle(resolve), reject: settle(reject) })
      child.stdin?.write(`${JSON.stringify({ number, do: what, ...order })}\n`)
    })
  }

  #take({ listening, number = 0, result, error }: Line): void {
    const one = this.#waiting.get(number)
    this.#waiting.delete(number)
    if (error === undefined) one?.resolve(listening ?? result)
    else one?.reject(new Error(`Node ${this.id}: ${error}`))
  }

  #ended(child: ChildProcess, how: string): void {
    if (this.#child !== child) return
    this.#child = null
    this.diedOf = `its process ended by itself, ${how}:\n${this.#stderr.trim()}`
    this.#fail(this.diedOf)
  }

  #fail(why: string): void {
    for (const { reject } of this.#waiting.values()) reject(new Error(`Node ${this.id}: ${why}`))
    this.#waiting.clear()
  }
}

/** The lists in the order that quorate keeps them in. */
function sorted({ voters, votersOutgoing, learners, learnersNext, autoLeave }: ConfState): ConfState {
  const inOrder = (ids: readonly NodeId[]): NodeId[] => ids.toSorted((a, b) => a - b)
  return {
    voters: inOrder(voters),
    votersOutgoing: inOrder(votersOutgoing),
    learners: inOrder(learners),
    learnersNext: inOrder(learnersNext),
    autoLeave,
  }
}
