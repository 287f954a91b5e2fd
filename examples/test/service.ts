/** Runs an example as three processes. */

import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { build } from 'esbuild'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import { freePorts } from '../../tools/support/ports.ts'
import { TestProcess } from '../../tools/support/processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'

export const pollOptions = { timeout: 60_000, interval: 20 }

export interface Reply<Body> {
  readonly status: number
  readonly body: Body
}

export class Member {
  readonly name: string
  readonly url: string
  readonly raftAddress: string
  readonly directory: string
  readonly #script: string
  readonly #env: NodeJS.ProcessEnv
  readonly #hasHttp: boolean
  readonly #runs: TestProcess[] = []

  constructor(
    script: string,
    env: Record<'NAME' | 'PORT' | 'DIRECTORY' | 'MEMBERS', string>,
    hasHttp: boolean,
  ) {
    this.#hasHttp = hasHttp
    this.name = env.NAME
    this.url = `http://127.0.0.1:${env.PORT}`
    this.raftAddress = (JSON.parse(env.MEMBERS) as Record<string, string>)[env.NAME]!
    this.directory = env.DIRECTORY
    this.#script = script
    this.#env = env
  }

  /** The complete lines of output of all runs. */
  get lines(): string[] {
    return this.#runs.flatMap(({ output }) => output.split('\n').slice(0, -1))
  }

  /** Resolves once the member is ready. */
  async start(): Promise<void> {
    this.#runs.push(new TestProcess([this.#script], { env: this.#env }))
    if (this.#hasHttp)
      await expect.poll(async () => (await this.request('/health/ready')).status, pollOptions).toBe(200)
  }

  /** Returns the exit code. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    return (await this.#runs.at(-1)?.kill(signal)) ?? null
  }

  /** The latest process. */
  get process(): TestProcess {
    return this.#runs.at(-1)!
  }

  /** Sends a GET request, or a POST request if there is a body. */
  async request<Body>(path: string, body?: unknown, headers = {}): Promise<Reply<Body>> {
    const post = { method: 'POST', headers: { 'content-type': 'application/json', ...headers } }
    const response = await fetch(
      this.url + path,
      body === undefined ? {} : { ...post, body: JSON.stringify(body) },
    )
    return { status: response.status, body: (await response.json()) as Body }
  }
}

export class Service {
  readonly members: readonly [Member, Member, Member]
  /** Replaces the program that members run from their next start. */
  readonly build: (source: string) => Promise<unknown>
  #next = 0

  private constructor(members: Member[], rebuild: Service['build']) {
    this.members = members as [Member, Member, Member]
    this.build = rebuild
  }

  /** Starts the members, and kills them when the current test finishes. */
  static async start(
    entryPoint: string,
    { source = readFileSync(entryPoint, 'utf8'), hasHttp = true } = {},
  ): Promise<Service> {
    const [names, ports, directory] = [['a', 'b', 'c'], await freePorts(6), temporaryDirectory()]
    // A bundle restarts much faster than the TypeScript sources.
    const script = join(directory, 'bundle/main.mjs')
    const resolveDir = dirname(resolve(entryPoint))
    // Like the sources, the bundle finds the example's own modules, if it has any, and then those of the
    // repository.
    mkdirSync(dirname(script))
    symlinkSync(join(resolveDir, 'node_modules'), join(dirname(script), 'node_modules'))
    symlinkSync(resolve('node_modules'), join(directory, 'node_modules'))
    const bundle = (contents: string): Promise<unknown> =>
      build({
        stdin: { contents, loader: 'ts', resolveDir },
        outfile: script,
        bundle: true,
        packages: 'external',
        platform: 'node',
        format: 'esm',
      })
    await bundle(source)
    const MEMBERS = JSON.stringify(
      Object.fromEntries(names.map((name, i) => [name, `127.0.0.1:${ports[3 + i]}`])),
    )
    const members = names.map(
      (NAME, i) =>
        new Member(
          script,
          { NAME, PORT: String(ports[i]), DIRECTORY: join(directory, NAME), MEMBERS },
          hasHttp,
        ),
    )
    onTestFinished(async () => void (await Promise.all(members.map((member) => member.kill()))))
    onTestFailed(() => console.error(members.flatMap(({ lines }) => lines).join('\n')))
    await Promise.all(members.map((member) => member.start()))
    return new Service(members, bundle)
  }

  /** Sends a request to the members in turn, until one is available. */
  async request<Body>(path: string, body?: unknown, headers = {}): Promise<Reply<Body>> {
    for (const deadline = Date.now() + pollOptions.timeout; Date.now() < deadline; await setTimeout(5)) {
      const reply = await this.members[this.#next++ % 3]!.request<Body>(path, body, headers).catch(() => null)
      if (reply !== null && reply.status !== 503 && reply.status !== 504) return reply
    }
    throw new Error(`No member responded to ${path} within ${pollOptions.timeout} ms`)
  }

  /**
   * Kills and restarts each member while four clients repeat `operation`. They must make progress in every
   * phase.
   */
  async killEachUnderLoad(operation: (client: number) => Promise<void>): Promise<void> {
    const load = { isRunning: true, completed: 0 }
    const clients = [0, 1, 2, 3].map(async (client) => {
      for (; load.isRunning; load.completed++) await operation(client)
    })
    const progress = async (): Promise<void> => {
      const target = load.completed + 10
      await expect.poll(() => load.completed, pollOptions).toBeGreaterThan(target)
    }
    const faults = async (): Promise<void> => {
      for (const member of this.members) {
        await progress()
        await member.kill()
        await progress()
        await member.start()
      }
    }
    const stop = (): void => void (load.isRunning = false)
    await Promise.all([faults().finally(stop), ...clients]).finally(stop)
  }
}
