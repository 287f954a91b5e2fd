/** A disposable cluster of processes in a temporary directory. */

import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'esbuild'
import { NodeProcesses, TestProcess } from '../../../../../tools/support/processes.ts'
import type { Address } from '../../address.ts'
import {
  dataDirectory,
  httpAddress,
  type LocalClusterOptions,
  nodeIds,
  nodeName,
} from '../../cli/local-node.ts'
import { shutdownSignal } from '../../cli/program.ts'

export type ClusterOptions = Omit<LocalClusterOptions, 'directory'>

const waitTimeoutMs = 60_000

/** Fastify needs `require`. The end of stdin means that this process has exited. */
const banner = `const require = (await import('node:module')).createRequire(import.meta.url)
  process.stdin.on('end', () => process.exit(1)).resume().unref();`

export abstract class ProcessCluster {
  readonly options: LocalClusterOptions
  /**
   * Numbers and HTTP addresses of the initial members. A node keeps its number when it rejoins under a new
   * Raft ID.
   */
  readonly ids: readonly number[]
  readonly addresses: readonly Address[]
  readonly nodes = new NodeProcesses((id) => this.#launch(id))
  /** One message for each node that exited without being killed. */
  readonly unexpectedExits: string[] = []
  readonly #failed = new AbortController()
  /** Aborts on Ctrl-C or when a node exits unexpectedly. */
  readonly signal = AbortSignal.any([shutdownSignal, this.#failed.signal])
  /** The bundle that the nodes run. It restarts much faster than the TypeScript sources. */
  protected readonly program: string
  readonly #entryPoint: string
  readonly #external: string[]

  /**
   * @param entryPoint - the program of a node, relative to the repository root, which must be the working
   * directory
   * @param external - packages that are installed in the cluster's directory instead of being bundled
   */
  protected constructor(options: ClusterOptions, entryPoint: string, external: string[] = []) {
    this.options = { ...options, directory: mkdtempSync(join(tmpdir(), 'quorate-cluster-')) }
    this.program = join(this.options.directory, 'main.mjs')
    this.#entryPoint = entryPoint
    this.#external = external
    this.ids = nodeIds(options.nodes)
    this.addresses = this.ids.map((id) => httpAddress(options.port, id))
  }

  /** Waits until all nodes serve requests and have caught up. */
  abstract waitUntilReady(): Promise<void>

  /** Returns the arguments with which Node.js runs a node. */
  protected abstract args(id: number): string[]

  protected pid(id: number): number | undefined {
    return this.nodes.get(id)?.child.pid
  }

  /**
   * Starts the nodes, calls `test`, kills the nodes and deletes the directory. Unless `test` returns true,
   * keeps the directory for inspection and sets the exit code to 1.
   */
  async run(test: () => Promise<boolean>): Promise<void> {
    const { directory } = this.options
    let passed = false
    try {
      await build({
        entryPoints: [this.#entryPoint],
        outfile: this.program,
        bundle: true,
        external: this.#external,
        platform: 'node',
        format: 'esm',
        logLevel: 'error',
        banner: { js: banner },
      })
      this.nodes.start(...this.ids)
      await this.waitUntilReady()
      passed = await test()
    } finally {
      await this.nodes.killAll()
      if (passed) rmSync(directory, { recursive: true })
      else {
        console.error(`Logs and data are kept in ${directory}`)
        process.exitCode = 1
      }
    }
  }

  /** Starts a node, whose output goes to `<name>.log`. */
  #launch(id: number): TestProcess {
    const node = new TestProcess(this.args(id), { detached: true })
    const log = join(this.options.directory, `${nodeName(id)}.log`)
    for (const stream of [node.child.stdout, node.child.stderr])
      stream.on('data', (text: string) => appendFileSync(log, text))
    node.child.once('close', (code, signal) => {
      if (node.wasKilled) return
      const lastLine = node.stderr.trimEnd().split('\n').at(-1) || 'no output'
      const message = `node ${nodeName(id)} exited unexpectedly with ${signal ?? `code ${code}`}: ${lastLine}`
      this.unexpectedExits.push(message)
      this.#failed.abort(new Error(message))
    })
    return node
  }

  /**
   * Sends a signal to a node and waits for its exit. Unless the signal is `SIGKILL`, throws if it does not
   * exit with 0.
   */
  async stop(id: number, signal: NodeJS.Signals): Promise<void> {
    const node = this.nodes.get(id)
    if (node === undefined) return
    const code = await node.kill(signal)
    if (signal !== 'SIGKILL' && code !== 0)
      throw new Error(
        `After ${signal}, node ${nodeName(id)} exited with ${node.child.signalCode ?? `code ${code}`}`,
      )
  }

  /** Kills a node and deletes its data. */
  async wipe(id: number): Promise<void> {
    await this.stop(id, 'SIGKILL')
    rmSync(dataDirectory(this.options.directory, id), { recursive: true, force: true })
  }

  /** Polls `condition`. Throws on timeout or when `signal` aborts. */
  async waitUntil(description: string, condition: () => Promise<boolean> | boolean): Promise<void> {
    const timeoutMs = Math.max(waitTimeoutMs, 20 * this.options.electionMs)
    const deadline = performance.now() + timeoutMs
    while (performance.now() < deadline) {
      this.signal.throwIfAborted()
      if (await condition()) return
      await sleep(100)
    }
    throw new Error(`Timed out after ${timeoutMs} ms waiting for ${description}`)
  }
}
