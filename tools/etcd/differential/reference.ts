/** Builds and runs the reference: etcd/raft behind the Go harness in reference/. */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { buildProgram } from '../go-module.ts'
import { render, type Script } from './script.ts'

/** The states that a cluster reached during a script. */
interface Coverage {
  /** Elections that were won. */
  readonly leaders: number
  /** Entries that were committed. */
  readonly committed: number
  /** Configuration changes that were applied. */
  readonly confChanges: number
  readonly joint: boolean
  readonly learners: boolean
  /** Snapshots that were installed. */
  readonly snapshots: number
  /** The index of the first executed command after which two nodes had led the same term, or -1. */
  readonly secondLeaderAt: number
}

/** The reason why the reference stopped at the command after its last output. */
export interface Abort {
  /**
   * - `panic`: etcd/raft panicked.
   * - `livelock`: the command does not terminate.
   * - `regressed`: a node's term decreased.
   * - `invalid`: the command is malformed, or it made storage violate its contract.
   */
  readonly kind: 'panic' | 'livelock' | 'regressed' | 'invalid'
  readonly text: string
}

/** The reference's outputs for a script. */
export interface ReferenceResult {
  /** One output per command. Null if the harness skipped the command as invalid in the cluster's state. */
  readonly outputs: readonly (string | null)[]
  /** Null if the script ran to completion. */
  readonly abort: Abort | null
  /** Null for scripts without a cluster. */
  readonly coverage: Coverage | null
}

/** A response of the Go harness. `last` is set if the process exits after it. */
interface HarnessResponse extends ReferenceResult {
  readonly last: boolean
}

/** Parses a line of the harness's stdout. Returns null for output of Go's testing package. */
function parseLine(text: string): HarnessResponse | null {
  return text.startsWith('{') ? (JSON.parse(text) as HarnessResponse) : null
}

/** Builds the harness and returns a client for it. Throws the errors of {@link buildProgram}. */
export async function buildReference(): Promise<Reference> {
  const program = await buildProgram('reference', ['test', '-c'], '.')
  return new Reference([program, '-test.run=^TestServe$', '-test.timeout=0'])
}

interface PendingRequest {
  readonly script: Script
  readonly resolve: (result: ReferenceResult) => void
  readonly reject: (error: Error) => void
}

/** A client of the harness process, which it starts on demand. */
export class Reference {
  readonly #command: readonly [string, ...string[]]
  #child: ChildProcess | null = null
  readonly #pending: PendingRequest[] = []
  #stderr = ''
  #closing = false

  /** @param command - the program and its arguments */
  constructor(command: readonly [string, ...string[]]) {
    this.#command = command
  }

  /** Runs a script on etcd/raft. Concurrent calls are pipelined and complete in order. */
  replay(script: Script): Promise<ReferenceResult> {
    return new Promise((resolve, reject) => {
      const request: PendingRequest = { script, resolve, reject }
      this.#pending.push(request)
      if (this.#child === null) this.#start()
      else this.#send(request)
    })
  }

  /** Ends the process. */
  close(): void {
    this.#closing = true
    this.#child?.stdin?.end()
    this.#child?.kill()
  }

  #start(): void {
    const [program, ...args] = this.#command
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'] })
    this.#child = child
    this.#stderr = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-4000)
    })
    // Writes fail once the process has exited. The close handler below reports that.
    child.stdin.on('error', () => {})
    child.on('error', (error) => this.#fail(child, `failed to start: ${error.message}`))
    let exitExpected = false
    createInterface({ input: child.stdout })
      .on('line', (text) => {
        const line = parseLine(text)
        if (line === null) return
        exitExpected = line.last
        this.#pending.shift()?.resolve(line)
      })
      .on('close', () => {
        if (exitExpected) this.#restart(child)
        else this.#fail(child, 'ended in the middle of a script')
      })
    for (const request of this.#pending) this.#send(request)
  }

  #send({ script }: PendingRequest): void {
    this.#child?.stdin?.write(`${JSON.stringify({ id: 0, folder: script.folder, script: render(script) })}\n`)
  }

  /** Resends the pending scripts to a new process after the watchdog has ended the previous one. */
  #restart(child: ChildProcess): void {
    if (this.#child !== child) return
    this.#child = null
    if (this.#pending.length > 0) this.#start()
  }

  #fail(child: ChildProcess, detail: string): void {
    if (this.#child !== child) return
    this.#child = null
    if (this.#closing) return
    const error = new Error(`The etcd/raft harness ${detail}\n${this.#stderr}`)
    for (const { reject } of this.#pending.splice(0)) reject(error)
  }
}
