/** A three-node etcd cluster with default settings. The program in ./go contains the server and its gRPC client. */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { buildGoProgram } from '../install.ts'
import type { Load, ThroughputReport } from './throughput.ts'

const ids = [1, 2, 3]
const execute = promisify(execFile)

/** @throws UnavailableError if Go is missing or the download fails */
export async function buildEtcd(
  progress: (line: string) => void,
): Promise<{ program: string; version: string }> {
  const program = await buildGoProgram('etcd', 'bench/kv/go', progress)
  const { stdout } = await execute(program, ['version'])
  return { program, version: stdout.trim() }
}

export class EtcdCluster {
  readonly #program: string
  readonly #endpoints: readonly string[]
  readonly #processes: readonly ChildProcess[]
  readonly #exited: Promise<unknown>

  constructor(program: string, directory: string, basePort: number) {
    const clientUrl = (id: number): string => `http://127.0.0.1:${basePort + id - 1}`
    const peerUrl = (id: number): string => `http://127.0.0.1:${basePort + 1000 + id - 1}`
    this.#program = program
    this.#endpoints = ids.map(clientUrl)
    this.#processes = ids.map((id) => {
      const args = [
        `--name=n${id}`,
        `--data-dir=${join(directory, `etcd-${id}`)}`,
        `--listen-client-urls=${clientUrl(id)}`,
        `--advertise-client-urls=${clientUrl(id)}`,
        `--listen-peer-urls=${peerUrl(id)}`,
        `--initial-advertise-peer-urls=${peerUrl(id)}`,
        `--initial-cluster=${ids.map((peer) => `n${peer}=${peerUrl(peer)}`).join(',')}`,
        '--log-level=error',
        `--log-outputs=${join(directory, `etcd-${id}.log`)}`,
      ]
      // Linux shares CPU time per session, so give each process its own session, as the KV nodes have.
      return spawn(program, args, { stdio: 'ignore', detached: true })
    })
    this.#exited = Promise.all(this.#processes.map((child) => once(child, 'exit')))
  }

  /** Waits for a leader, then applies the same load as `measureThroughput` does to the KV example. */
  async measureThroughput({
    connections,
    seconds,
    keys,
    valueBytes,
    signal,
  }: Load): Promise<ThroughputReport> {
    const load = JSON.stringify({ endpoints: this.#endpoints, connections, seconds, keys, valueBytes })
    const { stdout } = await execute(this.#program, ['put', load], { signal })
    const exited = this.#processes.findIndex(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null)
    if (exited !== -1) throw new Error(`etcd node ${exited + 1} exited unexpectedly`)
    return JSON.parse(stdout) as ThroughputReport
  }

  async stop(): Promise<void> {
    for (const child of this.#processes) child.kill('SIGKILL')
    await this.#exited
  }
}
