/**
 * A network namespace for each node, and one more with two bridges: `raft`, where links are cut, and `http`, by which the test reaches
 * every node all the same. The machine's own network gets one link, to the second.
 */

import { execFileSync, spawn } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import type { Host } from './processes.ts'

/** Waits for the end of its input, which also comes if the test is killed. Nothing runs in these namespaces but its nodes. */
const sweep = `
  read -r _
  ip link delete "$0"
  for space; do
    ip netns pids "$space" | xargs -r kill -9
    ip netns delete "$space"
  done`

function ip(command: string): void {
  execFileSync('ip', command.split(' '), { stdio: 'pipe' })
}

/** The namespaces of one test. */
export class Namespaces {
  /** Of the one with the bridges, and of the link to it: 15 letters at most. */
  readonly #name = `quorate-${randomBytes(3).toString('hex')}`
  /** Which eight addresses of 198.18.0.0/16, which is set aside for tests (RFC 2544). Others may run beside this one. */
  readonly #block = randomInt(2 ** 13) * 8
  readonly #ids: readonly number[]
  /** Removes whatever was made. */
  readonly remove: () => Promise<void>

  /** @param ids - from 1 to 5 */
  constructor(ids: readonly number[]) {
    this.#ids = ids
    const spaces = [this.#name, ...ids.map((id) => this.#spaceOf(id))]
    const sweeper = spawn('sh', ['-c', sweep, this.#name, ...spaces], {
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    const swept = once(sweeper, 'close')
    this.remove = async () => {
      sweeper.stdin.end()
      await swept
    }
  }

  /** Why none can be made here, found out by trying; `null` if they can. */
  static async obstacle(): Promise<string | null> {
    if (process.platform !== 'linux') return 'this is not Linux'
    const trial = new Namespaces([1])
    try {
      trial.make()
      return null
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      return code === 'ENOENT' ? 'there is no iproute2' : message.trim().split('\n').at(-1)!
    } finally {
      await trial.remove()
    }
  }

  make(): void {
    const hub = this.#name
    ip(`netns add ${hub}`)
    for (const bridge of ['raft', 'http']) ip(`-n ${hub} link add ${bridge} up type bridge`)
    ip(`link add ${hub} up type veth peer name clients netns ${hub}`)
    ip(`address add ${this.host(6).http}/29 dev ${hub}`)
    ip(`-n ${hub} link set clients master http up`)
    for (const id of this.#ids) {
      const space = this.#spaceOf(id)
      ip(`netns add ${space}`)
      for (const bridge of ['raft', 'http'] as const) {
        ip(`-n ${space} link add ${bridge} up type veth peer name ${bridge}${id} netns ${hub}`)
        ip(`-n ${space} address add ${this.host(id)[bridge]}/29 dev ${bridge}`)
        ip(`-n ${hub} link set ${bridge}${id} master ${bridge} up`)
      }
    }
  }

  host(id: number): Host {
    const http = `198.18.${this.#block >> 8}.${(this.#block & 0xff) + id}`
    return { http, raft: `198.19.0.${id}`, within: ['ip', 'netns', 'exec', this.#spaceOf(id)] }
  }

  /** A link that is cut stays up: packets are lost, and nobody is told. */
  setCut(id: number, isCut: boolean): void {
    ip(`-n ${this.#name} link set raft${id} ${isCut ? 'nomaster' : 'master raft'}`)
  }

  #spaceOf(id: number): string {
    return `${this.#name}-${id}`
  }
}
