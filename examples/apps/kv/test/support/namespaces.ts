/**
 * One Linux network namespace per node, plus a hub namespace with two bridges. Partitions affect only
 * the `raft` bridge, so the test can still reach every node through the `http` bridge.
 */

import { spawn } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { execFileSync } from '../../../../../tools/support/sync-processes.ts'
import type { Host } from './cluster.ts'

/** Deletes the namespaces once stdin closes, which also happens if the test process is killed. */
const cleanupScript = `
  read -r _
  ip link delete "$0"
  for namespace; do
    ip netns pids "$namespace" | xargs -r kill -9
    ip netns delete "$namespace"
  done`

function ip(command: string): void {
  execFileSync('ip', command.split(' '), { stdio: 'pipe' })
}

export class Namespaces {
  /** Name of the hub namespace and of the host's interface to it. At most 15 characters. */
  readonly #name = `quorate-${randomBytes(3).toString('hex')}`
  /** A random /29 in the test range 198.18.0.0/16 (RFC 2544), to avoid clashes with concurrent runs. */
  readonly #block = randomInt(2 ** 13) * 8
  readonly #ids: readonly number[]
  readonly remove: () => Promise<void>

  /** @param ids - from 1 to 5 */
  constructor(ids: readonly number[]) {
    this.#ids = ids
    const namespaces = [this.#name, ...ids.map((id) => this.#namespaceOf(id))]
    const cleaner = spawn('sh', ['-c', cleanupScript, this.#name, ...namespaces], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    const cleanedUp = once(cleaner, 'close')
    this.remove = async () => {
      cleaner.stdin.end()
      await cleanedUp
    }
  }

  /** Tries to create a namespace. Returns the reason for a failure, or `null` on success. */
  static async unavailableReason(): Promise<string | null> {
    if (process.platform !== 'linux') return 'this is not Linux'
    const trial = new Namespaces([1])
    try {
      trial.create()
      return null
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      return code === 'ENOENT' ? 'iproute2 is not installed' : message.trim().split('\n').at(-1)!
    } finally {
      await trial.remove()
    }
  }

  create(): void {
    const hub = this.#name
    ip(`netns add ${hub}`)
    for (const bridge of ['raft', 'http']) ip(`-n ${hub} link add ${bridge} up type bridge`)
    ip(`link add ${hub} up type veth peer name clients netns ${hub}`)
    ip(`address add ${this.host(6).http}/29 dev ${hub}`)
    ip(`-n ${hub} link set clients master http up`)
    for (const id of this.#ids) {
      const namespace = this.#namespaceOf(id)
      ip(`netns add ${namespace}`)
      for (const bridge of ['raft', 'http'] as const) {
        ip(`-n ${namespace} link add ${bridge} up type veth peer name ${bridge}${id} netns ${hub}`)
        ip(`-n ${namespace} address add ${this.host(id)[bridge]}/29 dev ${bridge}`)
        ip(`-n ${hub} link set ${bridge}${id} master ${bridge} up`)
      }
    }
  }

  host(id: number): Host {
    const http = `198.18.${this.#block >> 8}.${(this.#block & 0xff) + id}`
    return { http, raft: `198.19.0.${id}`, commandPrefix: ['ip', 'netns', 'exec', this.#namespaceOf(id)] }
  }

  /** Detaches or reattaches a node. Its interface stays up, so packets are dropped silently. */
  setIsolated(id: number, isolated: boolean): void {
    ip(`-n ${this.#name} link set raft${id} ${isolated ? 'nomaster' : 'master raft'}`)
  }

  #namespaceOf(id: number): string {
    return `${this.#name}-${id}`
  }
}
