/** A cluster of processes whose nodes reach each other through the proxy, and can be killed, paused and cut off. */

import type { ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import { type LocalOptions, LocalNodes, startAgain } from '../local/local-nodes.ts'
import { plainProgram } from '../local/program.ts'
import type { LinkName, LinkState, ProxyCommand, ProxyPorts } from './proxy.ts'

/** The cluster, and what can be done to it. */
export class Rig {
  readonly nodes: LocalNodes
  readonly #proxy: ChildProcess

  private constructor(nodes: LocalNodes, proxy: ChildProcess) {
    this.nodes = nodes
    this.#proxy = proxy
  }

  static async start(options: LocalOptions): Promise<Rig> {
    const program = await plainProgram(options.directory)
    const proxy = startAgain(['proxy'], program)
    proxy.stderr?.pipe(process.stderr)
    let ports: ProxyPorts['ports'] = []
    const more = (id: number): readonly string[] => {
      const dial = ports.filter(({ from }) => from === id).map(({ to, port }) => `${to}=127.0.0.1:${port}`)
      return ['--dial', dial.join(','), '--snapshot-entries', '2000']
    }
    const nodes = new LocalNodes(options, more, program)
    const links = pairs(nodes.ids).map(({ from, to }) => ({ from, to, target: nodes.peerAddress(to).port }))
    const answer = new Promise<string>((resolve, reject) => {
      if (proxy.stdout !== null) createInterface({ input: proxy.stdout }).once('line', resolve)
      proxy.once('exit', () => {
        reject(new Error('The proxy has ended'))
      })
    })
    proxy.stdin?.write(`${JSON.stringify({ links } satisfies ProxyCommand)}\n`)
    ports = (JSON.parse(await answer) as ProxyPorts).ports
    nodes.startAll()
    return new Rig(nodes, proxy)
  }

  get ids(): readonly number[] {
    return this.nodes.ids
  }

  /** Sets these links. */
  links(names: readonly LinkName[], state: LinkState): void {
    const set = names.map(({ from, to }) => ({ from, to, mode: state.mode, delayMs: state.delayMs }))
    this.#proxy.stdin?.write(`${JSON.stringify({ set } satisfies ProxyCommand)}\n`)
  }

  /** Everybody runs, and hears everybody. */
  heal(): void {
    this.links(pairs(this.ids), { mode: 'open', delayMs: 0 })
    for (const id of this.ids) {
      this.nodes.resume(id)
      this.nodes.start(id)
    }
  }

  async end(): Promise<void> {
    await this.nodes.end()
    this.#proxy.stdin?.end()
    this.#proxy.kill()
  }
}

/** Every link between two of these. */
export function pairs(ids: readonly number[]): readonly LinkName[] {
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => ({ from, to })))
}
