/** Networks that pass small packets and drop large ones, as with a wrong MTU. */

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { freePorts } from '../../tools/support/ports.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member } from '../node/nodes.ts'
import { quorate } from '../support/command.ts'
import { startProxy } from '../transport/tcp/nodes.ts'
import { Deployment } from './deployment.ts'

async function startProxiedAddress() {
  const [port = 0] = await freePorts(1)
  const proxy = await startProxy(port)
  return { proxy, listen: `127.0.0.1:${port}`, advertise: `127.0.0.1:${proxy.port}` }
}

test('status reports a failing link until its repair, without reaching the member that sees it', async () => {
  const cluster = new Deployment({ tcp: { pingIntervalMs: 250 } })
  const a = await cluster.found('a')
  const { proxy, listen, advertise } = await startProxiedAddress()
  await cluster.join('b', { role: 'learner', listen, advertise })
  await a.restart({ admin: false })
  cluster.endpoints = [listen]
  await cluster.untilHealthy()

  let reportsWithField = 0
  proxy.onConnection = (client) =>
    void client.on('data', (chunk: Buffer) => (reportsWithField += Number(chunk.includes('failingLinks'))))
  proxy.cut()
  await cluster.untilHealthy()
  expect(reportsWithField).toBe(0)

  proxy.maxChunkBytes = 16_000
  await a.instance.propose('x'.repeat(50_000) as never)
  await cluster.untilAdvice(
    'keeps failing from a to b, although heartbeats pass',
    'Check the MTU and any firewall between those members, and their logs.',
  )
  await vi.waitFor(async () => expect((await quorate('status', '--endpoints', listen)).code).toBe(1), 30_000)
  expect(reportsWithField).toBeGreaterThan(0)
  expect(a.member.logs.warn.filter((message) => message.includes('to node b keeps failing'))).toHaveLength(1)

  proxy.maxChunkBytes = Infinity
  await cluster.untilHealthy()
})

describe('a handshake that times out names the MTU as one cause', () => {
  async function startSilentServer(): Promise<string> {
    const server = createServer((socket) => socket.on('error', () => {}).resume())
    onTestFinished(() => void server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  test('in the command', async () => {
    const args = ['status', '--endpoints', await startSilentServer(), '--timeout', '0.2']
    const hint = /waiting for a quorate handshake, .* wrong MTU/
    await vi.waitFor(async () => expect((await quorate(...args)).error).toMatch(hint), 30_000)
  })

  test('in the log of a node that joins', async () => {
    const member = await Member.create('a', { join: [await startSilentServer()] })
    void member.open().catch(() => {})
    await vi.waitFor(() => expect(member.logs.warn.join()).toMatch(/timed out, .* wrong MTU/), 30_000)
  })

  test('in the error of a client', async () => {
    const connected = connect({
      endpoints: [await startSilentServer()],
      machines: { map: map() },
      timeoutMs: 200,
    })
    await expect(connected).rejects.toThrow(/no member has confirmed a quorum, .* wrong MTU/)
  })
})

test('only a change may have taken effect when its response is lost', async () => {
  const cluster = new Deployment()
  const { proxy, listen, advertise } = await startProxiedAddress()
  const [a] = await cluster.plan('a')
  await a.start({ members: undefined, listen, advertise })
  cluster.endpoints = [advertise]
  await cluster.untilHealthy()

  const errorOf = async (type: string, ...args: string[]): Promise<string> => {
    proxy.onConnection = (client) =>
      void client.on('data', (chunk: Buffer) => chunk.includes(`"type":"${type}"`) && client.destroy())
    const { out, error } = await quorate(...args, '--endpoints', advertise, '--timeout', '30')
    expect(out + error).toContain(`The connection to ${advertise} failed`)
    return out + error
  }
  expect(await errorOf('status', 'status')).not.toContain('taken effect')
  expect(await errorOf('status', 'health')).not.toContain('taken effect')
  expect(await errorOf('backup', 'backup', join(temporaryDirectory(), 'file'))).not.toContain('taken effect')
  expect(await errorOf('listMachines', 'lock', 'list')).not.toContain('taken effect')
  expect(await errorOf('setVoterCount', 'voters', '1')).toContain('The command may have taken effect')
})
