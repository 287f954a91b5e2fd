/** A leader that clients can reach, and no other node can. */

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import type { ProxyCommand, ProxyPorts } from '../chaos/proxy.ts'
import { pairs } from '../chaos/rig.ts'
import { startAgain } from '../local/local-nodes.ts'
import { Namespaces } from './namespaces.ts'
import { allEqual, bundled, eventually, Processes } from './processes.ts'

/** Cuts a node off from the others, or ends that. It holds when this is done. */
type SetCut = (id: number, isCut: boolean) => Promise<void> | void

const ids = [1, 2, 3]
const obstacle = await Namespaces.obstacle()
// The proxy is used where it need not be, too: else nobody would notice that it has stopped working.
const ways: [string, (nodes: Processes) => Promise<SetCut> | SetCut][] =
  obstacle === null
    ? [
        ['in network namespaces', startInNamespaces],
        ['through the proxy', startBehindProxy],
      ]
    : [[`through the proxy only (no network namespaces: ${obstacle})`, startBehindProxy]]

test.each(ways)(
  'a leader that is cut off serves nobody, the others go on, and all end equal: %s',
  async (_, start) => {
    const nodes = await Processes.make(ids.length)
    const setCut = await start(nodes)
    for (const id of ids) await nodes.ready(id)
    await put(nodes, 1, 'old')
    await allEqual(nodes, ids)

    const leader = await cutOffLeader(nodes, setCut)
    // While it takes itself for the leader, and again when what it knows is out of date.
    await expectNoService(nodes, leader)
    for (const id of ids) if (id !== leader) await put(nodes, id, 'new')
    await expectNoService(nodes, leader)
    expect((await nodes.ask(leader, 'GET', '/kv/a?consistency=local')).text).toBe('old')

    await setCut(leader, false)
    let value = ''
    await eventually(async () => {
      const { status, text } = await nodes.ask(leader, 'GET', '/kv/a')
      value = text
      return status === 200
    })
    expect(value).toBe('new')
    await put(nodes, leader, 'healed')
    await allEqual(nodes, ids)
  },
)

function put(nodes: Processes, id: number, value: string): Promise<void> {
  return eventually(
    async () => (await nodes.ask(id, 'PUT', '/kv/a?timeout=2000', value)).status < 300,
    () => nodes.process(id).output,
  )
}

async function expectNoService(nodes: Processes, id: number): Promise<void> {
  const [write, read] = await Promise.all([
    nodes.ask(id, 'PUT', '/kv/b?timeout=500', 'alone'),
    nodes.ask(id, 'GET', '/kv/a?timeout=500'),
  ])
  expect([503, 504], write.text).toContain(write.status)
  expect(read.status, read.text).toBe(503)
}

/** On a busy machine another one may lead by the time of the cut: then it is tried again. */
async function cutOffLeader(nodes: Processes, setCut: SetCut): Promise<number> {
  let leader = 0
  await eventually(async () => {
    leader = await nodes.leader(1)
    await setCut(leader, true)
    const leads = (await nodes.ask(leader, 'GET', '/status')).json['leader'] === leader
    if (!leads) await setCut(leader, false)
    return leads
  })
  return leader
}

function startInNamespaces(nodes: Processes): SetCut {
  const spaces = new Namespaces(ids)
  onTestFinished(spaces.remove)
  spaces.make()
  nodes.host = (id) => spaces.host(id)
  for (const id of ids) nodes.startNode(id, '--insecure')
  return (id, isCut) => spaces.setCut(id, isCut)
}

/** As `Rig` does it, which starts whatever program is running, on ports that it counts from one: neither will do in a test. */
async function startBehindProxy(nodes: Processes): Promise<SetCut> {
  const proxy = startAgain(['proxy'], [await bundled()])
  onTestFinished(() => void proxy.kill('SIGKILL'))
  const lines = createInterface({ input: proxy.stdout! })
  const tell = async (...commands: ProxyCommand[]): Promise<ProxyPorts> => {
    for (const command of commands) proxy.stdin!.write(`${JSON.stringify(command)}\n`)
    const [line] = (await once(lines, 'line')) as [string]
    return JSON.parse(line) as ProxyPorts
  }
  const links = pairs(ids).map(({ from, to }) => ({ from, to, target: Number(nodes.raft(to).split(':')[1]) }))
  const { ports } = await tell({ links })
  for (const id of ids) {
    const dial = ports.filter(({ from }) => from === id).map(({ to, port }) => `${to}=127.0.0.1:${port}`)
    nodes.startNode(id, '--dial', dial.join(','))
  }
  return async (id, isCut) => {
    const mode = isCut ? 'hole' : 'open'
    const own = pairs(ids).filter(({ from, to }) => from === id || to === id)
    // Only `links` is answered, and after what came before it.
    await tell({ set: own.map(({ from, to }) => ({ from, to, mode, delayMs: 0 })) }, { links: [] })
  }
}
