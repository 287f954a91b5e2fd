/** Runs the KV program as real processes. */

import { once } from 'node:events'
import { mkdtempSync, renameSync, rmSync } from 'node:fs'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { build } from 'esbuild'
import { expect, onTestFinished } from 'vitest'
import { type CommandResult, runCommand } from '../../../../../test/support/command.ts'
import { freePorts } from '../../../../../tools/support/ports.ts'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { nodeIds, nodeName } from '../../cli/local-node.ts'
import type { TransportName } from '../../cli/options.ts'

/** Path of the bundled KV program. */
export const bundle = resolve('node_modules/.cache/quorate-kv-test.cjs')

// Replace the file atomically, because other test workers may be running it.
const outfile = `${bundle}-${crypto.randomUUID()}`
await build({
  entryPoints: ['examples/apps/kv/main.ts'],
  outfile,
  bundle: true,
  platform: 'node',
  logLevel: 'error',
})
renameSync(outfile, bundle)

/** Timing that avoids spurious elections on a loaded machine. */
const relaxedTiming = ['--heartbeat-ms=100', '--election-ms=500']

interface RunResult {
  readonly code: number | null
  readonly output: string
}

export async function run(...args: string[]): Promise<RunResult> {
  const command = new TestProcess([bundle, ...args])
  return { code: await command.exited, output: command.output }
}

/**
 * Runs a command as `npm run kv` does, which `soak` and `chaos` require, with its own temporary directory.
 */
export async function runFromSource(
  commandLine: string,
  TMPDIR: string = temporaryDirectory(),
): Promise<RunResult> {
  const args = ['--import', 'tsx', 'examples/apps/kv/main.ts', ...commandLine.split(' '), ...relaxedTiming]
  const command = new TestProcess(args, { env: { TMPDIR } })
  return { code: await command.exited, output: command.output }
}

export function expectExit(
  { code, output }: RunResult,
  expectedCode: number,
  pattern: string | RegExp,
): void {
  expect(output).toMatch(pattern)
  expect(output, 'stack trace').not.toMatch(/^ +at /m)
  expect(code, output).toBe(expectedCode)
}

export interface Host {
  /** IP addresses for client and Raft traffic. */
  readonly http: string
  readonly raft: string
  /** Command that runs a program on this host. */
  readonly commandPrefix: readonly string[]
}

export type RequestArgs = [
  method: string,
  path: string,
  body?: string | Uint8Array | undefined,
  headers?: Record<string, string>,
]

interface TestResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly text: string
  /** Empty unless the body is JSON. */
  readonly json: Record<string, unknown>
}

export class TestCluster {
  program = bundle
  transport: TransportName = 'tcp'
  /** Additional environment variables of the nodes. */
  env: NodeJS.ProcessEnv = { QUORATE_SECRET: 'the secret of the test cluster' }
  host: (id: number) => Host = () => ({ http: '127.0.0.1', raft: '127.0.0.1', commandPrefix: [] })
  readonly #directory = mkdtempSync(join(tmpdir(), 'quorate-kv-test-'))
  readonly #voters: readonly number[]
  readonly #ports: readonly number[]
  #soleVoterArgs: readonly string[] = []
  readonly #processes = new Map<number, TestProcess>()

  private constructor(voters: number, ports: readonly number[]) {
    this.#voters = nodeIds(voters)
    this.#ports = ports
  }

  /**
   * Allocates ports for the initial voters, and for spare nodes that may join later.
   * @param onCleanup - `afterAll` for a cluster that several tests share
   */
  static async create(
    voters: number,
    spares = 0,
    onCleanup: (cleanup: () => Promise<void>) => void = onTestFinished,
  ): Promise<TestCluster> {
    const cluster = new TestCluster(voters, await freePorts(2 * (voters + spares)))
    onCleanup(async () => {
      await Promise.all([...cluster.#processes.values()].map((node) => node.kill()))
      rmSync(cluster.#directory, { recursive: true, force: true })
    })
    return cluster
  }

  /** Creates a cluster, starts its voters and waits for a leader. */
  static async start(voters: number, spares = 0): Promise<TestCluster> {
    const cluster = await TestCluster.create(voters, spares)
    await cluster.startAll()
    return cluster
  }

  /** The value for `--endpoints`. */
  get endpoints(): string {
    return this.#voters.map((id) => this.httpAddress(id)).join(',')
  }

  httpPort(id: number): number {
    return this.#ports[2 * id - 2]!
  }

  httpAddress(id: number): string {
    return `${this.host(id).http}:${this.httpPort(id)}`
  }

  raftAddress(id: number): string {
    return this.transport === 'http' ? this.httpAddress(id) : this.#listenAddress(id)
  }

  #listenAddress(id: number): string {
    return `${this.host(id).raft}:${this.#ports[2 * id - 1]}`
  }

  dataDirectory(id: number): string {
    return join(this.#directory, nodeName(id))
  }

  process(id: number): TestProcess {
    return this.#processes.get(id)!
  }

  async startAll(...extraArgs: string[]): Promise<void> {
    for (const id of this.#voters) this.startNode(id, ...extraArgs)
    for (const id of this.#voters) await this.ready(id)

    // A sole voter accepts the spare nodes only after a restart with one of them in --join.
    const hasSpares = this.#ports.length > 2 * this.#voters.length
    if (this.#voters.length > 1 || !hasSpares || this.#soleVoterArgs.length > 0) return
    await this.process(1).kill('SIGTERM')
    this.#soleVoterArgs = [`--join=${this.raftAddress(2)}`]
    await this.startAll(...extraArgs)
  }

  startNode(id: number, ...extraArgs: string[]): TestProcess {
    return this.startProcess(id, [...this.startArgs(id), ...extraArgs], this.env)
  }

  /** Starts a node with exactly these arguments and additional environment variables. */
  startProcess(id: number, args: readonly string[], env: NodeJS.ProcessEnv): TestProcess {
    const node = new TestProcess([this.program, ...args], { commandPrefix: this.host(id).commandPrefix, env })
    this.#processes.set(id, node)
    return node
  }

  membersArg(ids: readonly number[]): string {
    return `--members=${ids.map((id) => `${nodeName(id)}=${this.raftAddress(id)}`).join(',')}`
  }

  /** A spare node joins the initial voters. */
  startArgs(id: number): string[] {
    return [
      'start',
      `--name=${nodeName(id)}`,
      this.#voters.includes(id)
        ? this.membersArg(this.#voters)
        : `--join=${this.#voters.map((voter) => this.raftAddress(voter)).join(',')}`,
      ...(id === 1 ? this.#soleVoterArgs : []),
      `--transport=${this.transport}`,
      `--listen=${this.#listenAddress(id)}`,
      `--http=${this.httpAddress(id)}`,
      `--data=${this.dataDirectory(id)}`,
      // The temporary directory may be on tmpfs.
      '--disposable',
      // Small segments are quick to preallocate.
      '--segment-mb=1',
      ...relaxedTiming,
    ]
  }

  /** Waits until the node has caught up and knows the leader. */
  ready(id: number): Promise<void> {
    return eventually(
      async () => (await this.request(id, 'GET', '/ready')).status === 200,
      () => this.process(id).output,
    )
  }

  /** Waits until the node knows the HTTP address of every member. */
  announced(id: number): Promise<void> {
    return eventually(async () => !(await this.request(id, 'GET', '/members')).text.includes('"http":null'))
  }

  /** Waits until the nodes have the same applied index and state. */
  converged(ids: readonly number[]): Promise<void> {
    return eventually(async () => {
      const responses = await Promise.all(ids.map((id) => this.request(id, 'GET', '/status?digest=1')))
      const states = new Set(responses.map(({ json }) => JSON.stringify([json['applied'], json['digest']])))
      return responses[0]?.status === 200 && states.size === 1
    })
  }

  /** Returns the number of the leader according to node `id`. */
  async leader(id: number): Promise<number> {
    await this.ready(id)
    // An election can begin at any time, also right after the node was ready.
    let name: unknown
    await eventually(async () => {
      name = (await this.request(id, 'GET', '/status')).json['leader']
      return typeof name === 'string'
    })
    return Number((name as string).slice(1))
  }

  /** Runs the `quorate-raft` command against node `id`. */
  quorate(id: number, ...args: string[]): Promise<CommandResult> {
    const env = { QUORATE_CLUSTER: 'kv', QUORATE_ENDPOINTS: this.#listenAddress(id), ...this.env }
    return runCommand([...args, '--yes'], { env })
  }

  /** Sends a request on a new connection. */
  async request(id: number, ...[method, path, body, headers]: RequestArgs): Promise<TestResponse> {
    const token = this.env['QUORATE_KV_TOKEN']
    const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` }
    const outgoing = request({
      host: this.host(id).http,
      port: this.httpPort(id),
      method,
      path,
      headers: { connection: 'keep-alive', ...authorization, ...headers },
      agent: false,
      signal: AbortSignal.timeout(20_000),
    })
    // Errors surface through once() or the response stream.
    outgoing.on('error', () => {}).end(body)
    const [response] = (await once(outgoing, 'response')) as [IncomingMessage]
    const text = await readText(response)
    const isJson = text !== '' && response.headers['content-type']?.includes('json')
    const json = isJson ? (JSON.parse(text) as Record<string, unknown>) : {}
    return { status: response.statusCode!, headers: response.headers, text, json }
  }
}

/** Polls `condition` for up to a minute. A rejected promise counts as false. */
export async function eventually(
  condition: () => Promise<boolean> | boolean,
  describe: () => string = () => '',
): Promise<void> {
  const deadline = performance.now() + 60_000
  while (!(await Promise.resolve(condition()).catch(() => false))) {
    if (performance.now() > deadline) throw new Error(`Timed out waiting for a condition\n${describe()}`)
    await sleep(20)
  }
}

/** Serves fixed JSON responses by path, and HTML for other paths. Returns the server's address. */
export async function stubServer(
  responses: Record<string, [status: number, body: object]> = {},
  port = 0,
): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    const [status, body] = responses[url] ?? [200, null]
    response.writeHead(status).end(body === null ? '<html>' : JSON.stringify(body))
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}
