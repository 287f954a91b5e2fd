/** Nodes of a cluster on this machine, each a process, that can be killed, paused and started again. */

import { type ChildProcess, spawn } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Address, Arguments } from '../arguments.ts'

/** Which node of how many, where. */
interface LocalNode {
  readonly id: number
  readonly count: number
  /** Node 1 answers clients at the port after it. */
  readonly port: number
  readonly directory: string
}

/** The arguments of `start` for one of them. */
export function nodeArguments({ id, count, port, directory }: LocalNode): readonly string[] {
  const ids = Array.from({ length: count }, (_, i) => i + 1)
  // One that is added later knows itself only.
  const peers = (id > count ? [id] : ids).map((peer) => `${peer}=127.0.0.1:${port + 1000 + peer}`)
  return [
    'start',
    '--id',
    `${id}`,
    '--peers',
    peers.join(','),
    '--http',
    `127.0.0.1:${port + id}`,
    '--data',
    join(directory, `node-${id}`),
  ]
}

/**
 * For glibc, which gives memory at its end back to the system at once, only to take it again, page by page, for what is read next. As
 * in deploy/Dockerfile.
 */
const memory = { MALLOC_TRIM_THRESHOLD_: '67108864', MALLOC_TOP_PAD_: '16777216' }

/** Starts this program once more, with its input and output in pipes. */
export function startAgain(args: readonly string[], program: readonly string[] = thisProgram): ChildProcess {
  const flags = program === thisProgram ? process.execArgv : []
  return spawn(process.execPath, [...flags, ...program, ...args], {
    env: { ...memory, ...process.env },
    // Whatever ends this process, the input of the others ends with it, and then they do.
    stdio: ['pipe', 'pipe', 'pipe'],
    // Ctrl-C goes to all processes of a terminal: only this one is to hear of it, and tells the others.
    detached: true,
  })
}

const thisProgram: readonly string[] = process.argv.slice(1, 2)

/** Where and how many. */
export interface LocalOptions {
  readonly nodes: number
  readonly port: number
  readonly directory: string
  /** More arguments of `start` for all of them, such as those of time. */
  readonly pace: readonly string[]
}

/** The nodes. What they print goes into a file beside their data. */
export class LocalNodes {
  readonly ids: readonly number[]
  /** Nodes that ended without being killed. */
  readonly surprises: string[] = []
  readonly #options: LocalOptions
  readonly #more: (id: number) => readonly string[]
  readonly #program: readonly string[]
  readonly #running = new Map<number, ChildProcess>()
  /** Of each process: it is gone, and its log is written. */
  readonly #closed: Promise<void>[] = []
  readonly #surprised = new AbortController()

  /**
   * @param more - further arguments of each node
   * @param program - what is started, up to the name of the command; this program
   */
  constructor(
    options: LocalOptions,
    more: (id: number) => readonly string[] = () => [],
    program: readonly string[] = thisProgram,
  ) {
    this.#options = options
    this.#more = more
    this.#program = program
    this.ids = Array.from({ length: options.nodes }, (_, i) => i + 1)
  }

  /** Aborted with `stop`, and as soon as a node has ended by itself. */
  untilSurprise(stop: AbortSignal): AbortSignal {
    return AbortSignal.any([stop, this.#surprised.signal])
  }

  /** Where clients reach it. */
  address(id: number): Address {
    return { host: '127.0.0.1', port: this.#options.port + id }
  }

  /** Where nodes reach it. */
  peerAddress(id: number): Address {
    return { host: '127.0.0.1', port: this.#options.port + 1000 + id }
  }

  process(id: number): ChildProcess | undefined {
    return this.#running.get(id)
  }

  startAll(): void {
    for (const id of this.ids) this.start(id)
  }

  start(id: number, ...args: readonly string[]): void {
    if (this.#running.has(id)) return
    const { nodes, port, directory, pace } = this.#options
    const known = nodeArguments({ id, count: nodes, port, directory })
    const all = [...known, ...pace, ...this.#more(id), ...args]
    const child = startAgain([...all, '--tethered'], this.#program)
    const log = createWriteStream(join(directory, `node-${id}.log`), { flags: 'a' })
    child.stdout?.pipe(log, { end: false })
    child.stderr?.pipe(log, { end: false })
    this.#running.set(id, child)
    this.#closed.push(new Promise((resolve) => log.once('close', resolve)))
    let last = 'it has said nothing'
    if (child.stderr !== null)
      createInterface({ input: child.stderr }).on('line', (line) => {
        // Behind a wrong command line comes the way to the help.
        if (line !== '' && !line.startsWith('See: ')) last = line
      })
    // At 'exit' its last words may still be in the pipe.
    child.once('close', (code, signal) => {
      log.end()
      if (this.#running.get(id) !== child) return
      this.#running.delete(id)
      this.surprises.push(`node ${id} ended by itself with ${signal ?? `exit code ${code}`}: ${last}`)
      this.#surprised.abort()
    })
  }

  kill(id: number): void {
    const child = this.#running.get(id)
    this.#running.delete(id)
    child?.kill('SIGKILL')
  }

  pause(id: number): void {
    this.#running.get(id)?.kill('SIGSTOP')
  }

  resume(id: number): void {
    this.#running.get(id)?.kill('SIGCONT')
  }

  killAll(): void {
    for (const id of this.#running.keys()) this.kill(id)
  }

  /** Kills all, and waits until nobody writes into their folder any more. */
  async end(): Promise<void> {
    this.killAll()
    await Promise.all(this.#closed)
  }
}

/** The flags of commands that start nodes, as `start` has them. */
export const paceFlags = { 'heartbeat-ms': { type: 'string' }, 'election-ms': { type: 'string' } } as const

/** Those that were given, to be handed on. */
export function paceFrom(args: Arguments): readonly string[] {
  return (['heartbeat-ms', 'election-ms'] as const).flatMap((flag) => {
    const value = args.text(flag)
    return value === undefined ? [] : [`--${flag}`, value]
  })
}
