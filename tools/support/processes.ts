/** Child processes for tests and tools. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'

export interface ProcessOptions {
  readonly cwd?: string
  /** Added to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv
  /** The executable to run in place of this Node.js. */
  readonly runtime?: string
  /** A command that runs Node.js, such as `unshare` with its flags. */
  readonly commandPrefix?: readonly string[]
  /** Starts a process group, which Ctrl-C does not reach. */
  readonly detached?: boolean
}

export interface ProcessResult {
  /** `null` if a signal ended the process. */
  readonly code: number | null
  readonly out: string
  readonly error: string
}

/** A Node.js child process with stdout and stderr captured. */
export class TestProcess {
  readonly child: ChildProcessWithoutNullStreams
  /** Resolves to the exit code once the output is complete. */
  readonly exited: Promise<number | null>
  stdout = ''
  stderr = ''
  /** Both streams, in the order of arrival. */
  output = ''
  #wasKilled = false

  constructor(
    args: readonly string[],
    { runtime = process.execPath, commandPrefix = [], env, ...options }: ProcessOptions = {},
  ) {
    const [command, ...prefixArgs] = [...commandPrefix, runtime]
    this.child = spawn(command, [...prefixArgs, ...args], { ...options, env: { ...process.env, ...env } })
    for (const stream of ['stdout', 'stderr'] as const)
      this.child[stream].setEncoding('utf8').on('data', (text: string) => {
        this[stream] += text
        this.output += text
      })
    this.exited = once(this.child, 'close').then(() => this.child.exitCode)
  }

  /** Whether {@link kill} has been called. */
  get wasKilled(): boolean {
    return this.#wasKilled
  }

  async result(): Promise<ProcessResult> {
    return { code: await this.exited, out: this.stdout, error: this.stderr }
  }

  /**
   * Sends a signal and waits for the exit code. Sends `SIGKILL` if the process is still running after a
   * minute.
   */
  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.#wasKilled = true
    this.child.kill(signal)
    const timer = setTimeout(() => this.child.kill('SIGKILL'), 60_000)
    return this.exited.finally(() => clearTimeout(timer))
  }

  pause(): void {
    this.child.kill('SIGSTOP')
  }

  resume(): void {
    this.child.kill('SIGCONT')
  }
}

/** The processes of numbered nodes, which can be killed and started again. */
export class NodeProcesses {
  readonly #launch: (n: number) => TestProcess
  readonly #runs: { n: number; process: TestProcess }[] = []

  constructor(launch: (n: number) => TestProcess) {
    this.#launch = launch
  }

  /** Every process that has been started, in that order. */
  get all(): TestProcess[] {
    return this.#runs.map((run) => run.process)
  }

  /** Returns the process of a node, unless it has been killed. */
  get(n: number): TestProcess | undefined {
    return this.#runs.find((run) => run.n === n && !run.process.wasKilled)?.process
  }

  /** Starts those of the nodes that have no process. */
  start(...nodes: number[]): void {
    for (const n of nodes) if (this.get(n) === undefined) this.#runs.push({ n, process: this.#launch(n) })
  }

  async kill(...nodes: number[]): Promise<void> {
    await Promise.all(nodes.flatMap((n) => this.get(n)?.kill() ?? []))
  }

  async killAll(signal?: NodeJS.Signals): Promise<void> {
    await Promise.all(this.all.map((node) => node.kill(signal)))
  }
}

/** Runs a TypeScript or JavaScript program to its end, from the repository root. */
export function runExample(path: string, ...args: readonly string[]): Promise<ProcessResult> {
  const cwd = join(import.meta.dirname, '../..')
  const loader = path.endsWith('.ts') ? ['--import', 'tsx'] : []
  return new TestProcess([...loader, path, ...args], { cwd }).result()
}
