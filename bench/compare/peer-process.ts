/** A peer's process: one line in, one line out. */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { PeerError, type Hello, readHello } from './answers.ts'

/** How it is started. */
export interface Command {
  readonly program: string
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** Much longer than anything takes that it is asked, on a machine with much else to do. */
const limitMs = 300_000

/** A process that answers each line with a line. */
export class PeerProcess {
  readonly #child: ChildProcess
  readonly #lines: AsyncIterator<string>
  #stderr = ''
  #hello: Hello | null = null

  private constructor({ program, args, env }: Command) {
    this.#child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ['pipe', 'pipe', 'pipe'] })
    const { stdin, stdout, stderr } = this.#child
    if (stdin === null || stdout === null || stderr === null) throw new PeerError(`no pipes to ${program}`)
    // That it takes nothing more, or was never there, is told by the end of its output.
    stdin.on('error', () => {})
    this.#child.on('error', (error) => {
      this.#stderr += error.message
    })
    stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-4000)
    })
    this.#lines = createInterface({ input: stdout })[Symbol.asyncIterator]()
  }

  /** @throws PeerError if it cannot be started, or does not say who it is */
  static async start(command: Command): Promise<PeerProcess> {
    const peer = new PeerProcess(command)
    peer.#hello = readHello(await peer.#next())
    return peer
  }

  get hello(): Hello {
    if (this.#hello === null) throw new PeerError('it has not said who it is')
    return this.#hello
  }

  /** @throws PeerError if it ends instead of answering */
  ask(line: string): Promise<string> {
    this.#child.stdin?.write(`${line}\n`)
    return this.#next()
  }

  close(): void {
    this.#child.stdin?.end()
    this.#child.kill()
  }

  async #next(): Promise<string> {
    const limit = setTimeout(() => {
      this.#stderr += `no answer within ${limitMs / 1000} s`
      this.close()
    }, limitMs)
    const next = await this.#lines.next()
    clearTimeout(limit)
    if (next.done === true) throw new PeerError(`it ended in the middle of its work\n${this.#stderr}`.trim())
    return next.value
  }
}
