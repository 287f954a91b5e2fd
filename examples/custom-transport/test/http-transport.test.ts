import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { MemStorage, type NodeId, type TransportMessage } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { transportSuite } from 'quorate-raft/testing'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Recorder, until } from '../../../test/support/recorder.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import { runExample } from '../../../tools/support/processes.ts'
import { Credential } from '../credential.ts'
import { HttpTransport, type HttpTransportOptions } from '../http-transport.ts'
import { fromJson, toJson } from '../json-message.ts'

async function freeAddresses(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `127.0.0.1:${port}`)
}

async function startTransport(id: NodeId, options: HttpTransportOptions = {}) {
  const [address = ''] = await freeAddresses(1)
  const [transport, recorder] = [new HttpTransport(address, options), new Recorder()]
  onTestFinished(() => transport.stop())
  await transport.start(id, recorder)
  return { address, transport, recorder }
}

const heartbeat = (from: NodeId, to: NodeId) => ({ type: 'MsgHeartbeat', from, to }) as TransportMessage

const authorization = new Credential('', '').header

describe('HttpTransport', () => {
  transportSuite({
    test,
    create: async (ids) => {
      const free = await freeAddresses(ids.length)
      const peers = new Map(ids.map((id, index) => [id, free[index]!]))
      return { open: (id) => new HttpTransport(peers.get(id)!, { peers }) }
    },
    wait: setTimeout,
    timeoutMs: 20_000,
    quietMs: 30,
    overloadBytes: 2 ** 27,
  })

  test.each([
    ['an unknown path', { path: '/', method: 'POST', body: '[]' }, 404],
    ['an unsupported method', { path: '/raft/AppendEntries', method: 'PUT', body: '[]' }, 405],
    ['malformed JSON', { path: '/raft/AppendEntries', method: 'POST', body: '[' }, 400],
    ['an invalid message', { path: '/raft/AppendEntries', method: 'POST', body: '[5]' }, 400],
    [
      'a message for another node',
      { path: '/raft/RequestVote', method: 'POST', body: '[{"type":"MsgVote","to":2}]' },
      421,
    ],
  ])('rejects %s', async (_, { path, method, body }, status) => {
    const { address, recorder } = await startTransport(1)
    const init = { method, body, headers: { authorization } }
    const response = await fetch(`http://${address}${path}`, init)
    expect(response.status).toBe(status)
    expect(recorder.received).toEqual([])
  })

  test.each([
    ['a member', { authorization }, 204],
    ['a client without the credential', {}, 403],
    ['a web page', { authorization, origin: 'http://localhost' }, 403],
  ])('responds to %s', async (_, headers, status) => {
    const { address, recorder } = await startTransport(1)
    const body = toJson([heartbeat(2, 1)])
    const response = await fetch(`http://${address}/raft/AppendEntries`, { method: 'POST', body, headers })
    expect([response.status, recorder.received.length]).toEqual([status, status === 204 ? 1 : 0])
  })

  test.each([{ secret: 'other' }, { cluster: 'other' }])(
    'reports once that a peer has %o',
    async (options) => {
      const { address } = await startTransport(1, options)
      const onRejected = vi.fn<(error: Error) => void>()
      const { transport } = await startTransport(2, { peers: new Map([[1, address]]), onRejected })
      const message = `${address} has a different secret or cluster name`
      await expect(transport.discover(address)).rejects.toMatchObject({ message, isPermanent: true })
      await expect(transport.request(1, Uint8Array.of(1))).rejects.toThrow(message)
      expect(onRejected).toHaveBeenCalledOnce()
    },
  )

  test.each([204, 302, 403, 404, 413, 421, 429, 500, 502, 503, 504, 'malformed'])(
    'reports that a request may have arrived if a proxy reads it and responds with the status %s',
    async (status) => {
      const [port] = await freePorts(1)
      const proxy = createServer((request) => {
        const response = status === 'malformed' ? 'not HTTP' : `HTTP/1.1 ${status} Failed\r\n\r\n`
        request.resume().on('end', () => request.socket.end(response))
      })
      onTestFinished(() => proxy.close().closeAllConnections())
      await once(proxy.listen(port, '127.0.0.1'), 'listening')

      const peers = new Map([[1, `127.0.0.1:${port}`]])
      const { transport } = await startTransport(2, { peers, onRejected: () => {} })
      await expect(transport.request(1, Uint8Array.of(1))).rejects.toMatchObject({ mayHaveArrived: true })
    },
  )

  test('reports that a request has not arrived if the connection is refused', async () => {
    const [address = ''] = await freeAddresses(1)
    const { transport } = await startTransport(2, { peers: new Map([[1, address]]) })
    await expect(transport.request(1, Uint8Array.of(1))).rejects.toMatchObject({ mayHaveArrived: false })
  })

  test('learns the address of a peer from its requests', async () => {
    const follower = await startTransport(1)
    const leader = await startTransport(2, { peers: new Map([[1, follower.address]]) })
    leader.transport.send([heartbeat(2, 1)])
    await until(() => follower.recorder.received.length === 1, 'the message')
    follower.transport.send([heartbeat(1, 2)])
    await until(() => leader.recorder.received.length === 1, 'the response')
  })

  test('encodes a Buffer payload as bytes', () => {
    const proposal = (data: Uint8Array) => ({ type: 'MsgProp', to: 1, entries: [{ data }] }) as never
    expect(fromJson(toJson([proposal(Buffer.of(1, 2))]))).toEqual([proposal(Uint8Array.of(1, 2))])
  })

  test('carries the forwarded proposals and the snapshots of RaftNode', async () => {
    const peers = new Map((await freeAddresses(2)).map((address, index) => [index + 1, address]))
    const start = async (id: NodeId) => {
      let text = ''
      const node = await RaftNode.start<string, number, null, number>({
        id,
        storage: new MemStorage(),
        transport: new HttpTransport(peers.get(id)!, { peers }),
        bootstrap: id === 1 ? { voters: [1] } : undefined,
        timeoutMs: 30_000,
        stateMachine: {
          apply: (suffix) => (text += suffix).length,
          query: () => text.length,
          snapshot: () => Buffer.from(text),
          restore: (bytes) => void (text = Buffer.from(bytes).toString()),
        },
      })
      onTestFinished(() => node.stop({ transfer: false }))
      return node
    }
    const [leader, joiner] = [await start(1), await start(2)]
    const installed = new Promise((resolve) => joiner.once('snapshotInstalled', resolve))
    for (let i = 0; i < 5; i++) await leader.propose('x'.repeat(500_000))
    await leader.snapshot()
    await leader.changeMembership({ add: 2, as: 'learner' })
    await installed
    expect((await joiner.propose('y')).result).toBe(2_500_001)
  })

  test('the example replicates a write to three nodes', async () => {
    const { code, out, error } = await runExample('examples/custom-transport/main.ts')
    expect(error).toBe('')
    expect(out).toBe([1, 2, 3].map((id) => `node ${id} reads "hello"\n`).join(''))
    expect(code).toBe(0)
  })
})
