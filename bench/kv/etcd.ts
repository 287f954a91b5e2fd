/** A three-node etcd cluster with default settings, accessed through its JSON gateway. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { type Address, formatAddress } from '../../examples/kv/address.ts'
import { httpAddress, raftAddress } from '../../examples/kv/cli/local-node.ts'
import type { PutRequest } from './throughput.ts'

const ids = [1, 2, 3]
const url = (address: Address): string => `http://${formatAddress(address)}`

/** Returns the version of the `etcd` on the PATH, or `null` if there is none. */
export function installedEtcdVersion(): string | null {
  const { status, stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return status === 0 ? (/etcd Version: (\S+)/.exec(stdout)?.[1] ?? 'unknown') : null
}

export const etcdPut: PutRequest = (key, value) => ({
  method: 'POST',
  path: '/v3/kv/put',
  body: JSON.stringify({ key: Buffer.from(key).toString('base64'), value: value.toString('base64') }),
})

export class EtcdCluster {
  readonly addresses: readonly Address[]
  readonly #processes: readonly ChildProcess[]
  readonly #exited: Promise<unknown>

  constructor(directory: string, basePort: number) {
    this.addresses = ids.map((id) => httpAddress(basePort, id))
    const peerUrl = (id: number): string => url(raftAddress(basePort, id))
    this.#processes = ids.map((id) => {
      const clientUrl = url(httpAddress(basePort, id))
      const args = [
        `--name=n${id}`,
        `--data-dir=${join(directory, `etcd-${id}`)}`,
        `--listen-client-urls=${clientUrl}`,
        `--advertise-client-urls=${clientUrl}`,
        `--listen-peer-urls=${peerUrl(id)}`,
        `--initial-advertise-peer-urls=${peerUrl(id)}`,
        `--initial-cluster=${ids.map((peer) => `n${peer}=${peerUrl(peer)}`).join(',')}`,
        '--logger=zap',
        '--log-level=error',
      ]
      // Linux shares CPU time per session, so give each process its own session, as the KV nodes have.
      return spawn('etcd', args, { stdio: 'ignore', detached: true })
    })
    this.#exited = Promise.all(this.#processes.map((child) => once(child, 'exit')))
  }

  /** Returns the leader's ID (1 to 3), or `null` if there is no leader yet. */
  async leader(): Promise<number | null> {
    const results = await Promise.all(this.addresses.map((address) => isLeader(address).catch(() => false)))
    return ids[results.indexOf(true)] ?? null
  }

  async stop(): Promise<void> {
    for (const child of this.#processes) child.kill('SIGKILL')
    await this.#exited
  }
}

async function isLeader(address: Address): Promise<boolean> {
  const response = await fetch(`${url(address)}/v3/maintenance/status`, {
    method: 'POST',
    body: '{}',
    signal: AbortSignal.timeout(1000),
  })
  const { leader, header } = (await response.json()) as { leader?: string; header: { member_id: string } }
  return leader === header.member_id
}
