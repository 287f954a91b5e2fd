/**
 * Members with faults that a test can switch, and an operator who follows the advice of
 * `quorate-raft status`.
 */

import { rmSync } from 'node:fs'
import type { TransportMessage } from 'quorate-raft'
import type { ClusterTransport } from 'quorate-raft/cluster'
import { expect, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../src/common/time/clock.ts'
import {
  counter,
  freeAddress,
  interceptInput,
  Member,
  type Node,
  type Options,
  unsyncedFileSystem,
} from '../node/nodes.ts'
import { runCommand } from '../support/command.ts'

/** Holds up operations while it is closed. */
class Gate {
  #opened: Promise<void> | null = null
  open = (): void => {}

  close(): void {
    this.#opened = new Promise((resolve) => {
      this.open = () => {
        this.#opened = null
        resolve()
      }
    })
    onTestFinished(() => this.open())
  }

  pass<Result>(operation: () => Result): Result | Promise<Result> {
    return this.#opened === null ? operation() : this.#opened.then(operation)
  }
}

/** The machine of one member. Its faults outlive restarts. */
class Machine {
  instance!: Node
  readonly disk = new Gate()
  readonly apply = new Gate()
  readonly restore = new Gate()
  drops: (message: TransportMessage) => boolean = () => false
  canSendRequests = true
  clockErrorMs = 0
  readonly member: Member

  constructor(member: Member) {
    this.member = member
  }

  async start(options: object = {}): Promise<Node> {
    const machine = counter()
    const stateMachine = {
      ...machine,
      apply: (...args: Parameters<typeof machine.apply>) => this.apply.pass(() => machine.apply(...args)),
      restore: (...args: [never, never]) => this.restore.pass(() => machine.restore?.(...args)),
    }
    const call: typeof unsyncedFileSystem.call = (...args) =>
      void this.disk.pass(() => unsyncedFileSystem.call(...args))
    const all = {
      stateMachine,
      clock: { ...systemClock, wallTime: () => Date.now() + this.clockErrorMs },
      wal: { segmentSize: 65_536, fileSystem: { ...unsyncedFileSystem, call } },
      transport: (tcp: ClusterTransport) => this.#intercept(tcp),
      ...options,
    } as never
    this.instance = await this.member.open(all)
    return this.instance
  }

  stop(): Promise<void> {
    return this.instance.stop({ transfer: false, timeoutMs: 0 })
  }

  /**
   * Stops a member whose disk or state machine hangs. Those operations end only after it has stopped, as with
   * its process.
   */
  async kill(): Promise<void> {
    const stopped = this.stop()
    await vi.waitFor(() => expect(this.instance.status().state).toBe('stopped'), 30_000)
    for (const gate of [this.disk, this.apply]) gate.open()
    await stopped
  }

  async restart(options: object = {}): Promise<void> {
    await this.stop()
    await this.start(options)
  }

  emptyDirectory(): void {
    rmSync(this.member.directory, { recursive: true })
  }

  #intercept(tcp: ClusterTransport): ClusterTransport {
    const request = tcp.request.bind(tcp)
    tcp.request = (...args) =>
      this.canSendRequests ? request(...args) : Promise.reject(new Error('blocked'))
    return interceptInput(tcp, (message) => this.drops(message))
  }
}

export class Deployment {
  /** The operator's `QUORATE_ENDPOINTS`. */
  endpoints: string[] = []
  readonly #options: Partial<Options>
  #advice = ''

  constructor(options: Partial<Options> = {}) {
    this.#options = { electionTimeoutMs: 250, ...options }
  }

  /** Creates initial members without starting them. */
  async plan<const Names extends readonly string[]>(...names: Names) {
    const members: Record<string, string> = {}
    for (const name of names) members[name] = await freeAddress()
    this.endpoints = Object.values(members)
    const machines = await Promise.all(names.map((name) => this.#create(name, { members })))
    return machines as { [Index in keyof Names]: Machine }
  }

  /** Starts initial members, and waits until the cluster is healthy. */
  async bootstrap<const Names extends readonly string[]>(
    ...names: Names
  ): Promise<{ [Index in keyof Names]: Machine }> {
    const machines = await this.plan(...names)
    await Promise.all(machines.map((machine) => machine.start()))
    await this.untilHealthy()
    return machines
  }

  /** Creates a cluster of one, and restarts its member with a peer in `join`, so that others can join. */
  async found(name: string): Promise<Machine> {
    const [machine] = await this.plan(name)
    await machine.start()
    await machine.stop()
    await machine.member.listPeer()
    await machine.start()
    await this.untilHealthy()
    return machine
  }

  async join(name: string, options: Partial<Options> = {}): Promise<Machine> {
    const machine = await this.#create(name, { join: this.endpoints, ...options })
    await machine.start()
    return machine
  }

  async #create(name: string, options: Partial<Options>): Promise<Machine> {
    return new Machine(await Member.create(name, { ...this.#options, ...options }))
  }

  /** Returns the output of a command, which must succeed unless it is `status`, in one line. */
  async run(line: string, timeout = '30'): Promise<string> {
    const env = { QUORATE_ENDPOINTS: this.endpoints.join(), QUORATE_TIMEOUT: timeout }
    const { code, out, error } = await runCommand(line.split(' '), { env, typed: 'y\n' })
    if (!line.startsWith('status')) expect(code, `${line}: ${error}`).toBe(0)
    return (out + error).replaceAll(/\u001B\[\d*[mK]/g, '').replaceAll(/\s+/g, ' ') // oxlint-disable-line no-control-regex -- The output has colors.
  }

  /** Waits until `status` reports a problem with exactly this advice. */
  async untilAdvice(problem: string, advice: string, waitMs = 30_000): Promise<void> {
    await vi.waitFor(async () => {
      const out = await this.run('status')
      expect(out).toContain(problem)
      const printed = out.slice(out.indexOf(problem)).split(' Next: ')[1] ?? ''
      expect(printed.slice(0, advice.length)).toBe(advice)
      this.#advice = printed.slice(0, advice.length)
    }, waitMs)
  }

  /**
   * Like `untilAdvice`, for a problem that lasts only briefly after `cause`. A busy machine may miss it, and
   * need another try.
   */
  async untilBriefAdvice(problem: string, advice: string, cause: (isOn: boolean) => void): Promise<void> {
    await vi.waitFor(async () => {
      cause(false)
      await this.untilHealthy()
      cause(true)
      await this.untilAdvice(problem, advice, 5000)
    }, 60_000)
  }

  /**
   * Runs the command in the latest advice that starts with `name`, with values for its uppercase
   * placeholders.
   */
  follow(name: string, values: Readonly<Record<string, string | string[]>> = {}): Promise<string> {
    const line =
      new RegExp(`\`quorate-raft (${name}[^\`]*)\``).exec(this.#advice)?.[1] ?? expect.unreachable(name)
    return this.run(
      line.replaceAll(/\b[A-Z]{2,}\b/g, (word) => {
        const value = values[word]
        return (Array.isArray(value) ? value.shift() : value) ?? expect.unreachable(word)
      }),
    )
  }

  untilHealthy(): Promise<void> {
    return vi.waitFor(async () => expect(await this.run('status')).toMatch(/^HEALTHY/), 30_000)
  }
}
