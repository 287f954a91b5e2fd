/** A child process that responds to each line on its stdin with a line of JSON on its stdout. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

export interface Command {
  readonly program: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** A worker exited, timed out or sent an invalid response. */
export class WorkerError extends Error {
  override readonly name = 'WorkerError'
}

const responseTimeoutMs = 300_000
const exitTimeoutMs = 20_000

export class Worker {
  readonly #name: string
  readonly #child: ChildProcessWithoutNullStreams
  readonly #lines: AsyncIterator<string>
  readonly #closed: Promise<unknown>
  #stderr = ''

  constructor(name: string, { program, args, env }: Command) {
    this.#name = name
    this.#child = spawn(program, args, { env: { ...process.env, ...env } })
    this.#closed = new Promise((resolve) => {
      this.#child.once('close', resolve)
    })
    // receive() reports a dead worker when its stdout ends.
    this.#child.stdin.on('error', () => {})
    this.#child.on('error', (error) => {
      this.#stderr += error.message
    })
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-4000)
    })
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** The end of the worker's stderr. */
  get stderr(): string {
    return this.#stderr
  }

  request<Response>(line: string, parse: (line: string) => Response): Promise<Response> {
    this.#child.stdin.write(`${line}\n`)
    return this.receive(parse)
  }

  /** Reads and parses the next response. Errors are prefixed with the worker's name. */
  async receive<Response>(parse: (line: string) => Response): Promise<Response> {
    const timeout = setTimeout(() => {
      this.#stderr += `no response within ${responseTimeoutMs / 1000} s`
      void this.kill()
    }, responseTimeoutMs)
    try {
      const next = await this.#lines.next()
      if (next.done !== true) return parse(next.value)
      await this.#closed
      throw new WorkerError(`worker exited unexpectedly\n${this.#stderr}`.trim())
    } catch (error) {
      if (!(error instanceof WorkerError)) throw error
      throw new WorkerError(`${this.#name}: ${error.message}`, { cause: error })
    } finally {
      clearTimeout(timeout)
    }
  }

  /** Closes stdin and resolves once the process has exited. */
  async close(): Promise<void> {
    const timeout = setTimeout(() => void this.kill(), exitTimeoutMs)
    this.#child.stdin.end()
    await this.#closed
    clearTimeout(timeout)
  }

  /** Sends SIGKILL and resolves once the process has exited. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#closed
  }
}

/** Returns the order of a turn. The first position rotates, so that no participant always runs first. */
export function turnOrder<T>(participants: readonly T[], turn: number): T[] {
  const first = turn % participants.length
  return [...participants.slice(first), ...participants.slice(0, first)]
}

export type Fields = Readonly<Record<string, unknown>>

export function parseObject(line: string): Fields {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch (error) {
    throw new WorkerError(`response is not JSON: ${line}`, { cause: error })
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new WorkerError(`response is not an object: ${line}`)
  return value as Fields
}

export function positiveNumber(response: Fields, name: string, line: string): number {
  const value = response[name]
  if (typeof value !== 'number' || !Number.isFinite(value) || value <= 0)
    throw new WorkerError(`${name} must be a positive number: ${line}`)
  return value
}

/** Returns a parser that extracts the positive number `name` from a response. */
export function field(name: string): (line: string) => number {
  return (line) => positiveNumber(parseObject(line), name, line)
}

/** The first response of a worker. */
export interface Hello {
  readonly version: string
  readonly runtime: string
}

export function parseHello(line: string): Hello {
  const { version, runtime } = parseObject(line)
  for (const text of [version, runtime])
    if (typeof text !== 'string' || text === '') throw new WorkerError(`missing version or runtime: ${line}`)
  return { version, runtime } as Hello
}

/** The worker side: writes one response. */
export function respond(response: object): void {
  process.stdout.write(`${JSON.stringify(response)}\n`)
}
