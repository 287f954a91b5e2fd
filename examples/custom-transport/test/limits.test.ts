import { once } from 'node:events'
import { createServer } from 'node:http'
import { Socket } from 'node:net'
import { MemStorage, type NodeId, RawNode } from 'quorate-raft'
import { expect, onTestFinished, test, vi } from 'vitest'
import { append, heartbeat, Recorder, snap, until } from '../../../test/support/recorder.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import { HttpTransport } from '../http-transport.ts'

const MiB = 2 ** 20

/** Starts nodes 1 and 2 with the default options. Node 2 records the size of each body that it receives. */
async function startPair({ proxyLimit = Infinity } = {}) {
  const ports = await freePorts(2)
  const peers = new Map(ports.map((port, index) => [index + 1, `127.0.0.1:${port}`]))
  const start = async (id: NodeId) => {
    const transport = new HttpTransport(peers.get(id)!, { peers, listen: id === 1 })
    const recorder = new Recorder()
    onTestFinished(() => transport.stop())
    await transport.start(id, recorder)
    return { transport, recorder }
  }
  const [sender, receiver] = [await start(1), await start(2)]

  const bodies: number[] = []
  const server = createServer((request, response) => {
    const bytes = Number(request.headers['content-length'])
    bodies.push(bytes)
    if (bytes > proxyLimit) response.writeHead(413).end()
    else receiver.transport.handle(request, response)
  })
  onTestFinished(() => server.close().closeAllConnections())
  await once(server.listen(ports[1], '127.0.0.1'), 'listening')

  // On a busy machine, the socket timeout would fail a batch that the test expects to arrive.
  const setTimeout = vi.spyOn(Socket.prototype, 'setTimeout').mockReturnThis()
  onTestFinished(() => setTimeout.mockRestore())

  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => emitWarning.mockRestore())
  const warnings = () => emitWarning.mock.calls.map(([warning]) => String(warning))
  return { sender, receiver, bodies, warnings }
}

test('a follower that is behind by more than the queue holds receives the log about once', async () => {
  const { sender, receiver, bodies } = await startPair()
  const [count, data] = [1280, new Uint8Array(MiB / 16)]
  const startNode = (id: NodeId, { transport, recorder }: typeof sender, entryCount: number) => {
    const storage = MemStorage.bootstrap({ voters: [1], learners: [2] })
    const entries = Array.from(
      { length: entryCount },
      (_, offset) => ({ type: 'EntryNormal', term: 1, index: offset + 2, data }) as const,
    )
    const hardState = { term: 1, vote: null, commit: 1 }
    storage.append({ snapshot: null, hardState, entries, mustSync: true })
    const node = new RawNode({ id, storage })
    const drive = (action: () => void): void => {
      action()
      while (node.hasReady()) {
        const ready = node.ready()
        storage.append(ready)
        transport.send([...ready.messages, ...ready.persistedMessages])
        node.advance(ready)
      }
    }
    recorder.receive = (message) => drive(() => node.step(message))
    recorder.unreachable = (peer) => drive(() => node.reportUnreachable(peer))
    const timer = setInterval(() => drive(() => node.tick()), 100)
    onTestFinished(() => clearInterval(timer))
    return node
  }
  startNode(1, sender, count).campaign()
  const follower = startNode(2, receiver, 0)

  await until(() => follower.status().lastIndex > count + 1, 'the follower to catch up', 100_000)
  // One message holds 1 MiB of entries, and base64 adds a third.
  expect(Math.max(...bodies)).toBeLessThan(1.5 * MiB)
  expect(bodies.reduce((sum, bytes) => sum + bytes)).toBeLessThan(2 * count * data.length)
})

test('a full queue drops messages until it is empty, and then reports the peer', async () => {
  const { sender, receiver } = await startPair()
  // The queue holds 64 MiB of JSON, which is 48 of these messages.
  sender.transport.send(Array.from({ length: 60 }, () => append(1, 2, MiB)))
  receiver.recorder.onReceive = () => sender.transport.send([heartbeat(1, 2)])
  await until(() => sender.recorder.unreachables.length > 0, 'the report')
  expect(receiver.recorder.received.map(({ type }) => type)).toEqual(Array(48).fill('MsgApp'))

  receiver.recorder.onReceive = () => {}
  sender.transport.send([heartbeat(1, 2)])
  await until(() => receiver.recorder.heartbeatTerms.length === 1, 'a later message')
})

test('a failed batch drops the queued messages, and reports their snapshots', async () => {
  const { sender, bodies } = await startPair({ proxyLimit: 0 })
  sender.transport.send(Array.from({ length: 3 }, () => snap(1, 2, new Uint8Array(MiB))))
  await until(() => sender.recorder.snapshots.length === 3, 'the reports')
  expect(sender.recorder.snapshots.map(({ outcome }) => outcome)).toEqual(['failure', 'failure', 'failure'])
  expect(bodies).toHaveLength(1)
})

test('a snapshot of 47 MiB arrives', async () => {
  const { sender, receiver, warnings } = await startPair()
  sender.transport.send([snap(1, 2, new Uint8Array(47 * MiB))])
  await until(() => sender.recorder.snapshots.length === 1, 'the report')
  expect(sender.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
  expect(receiver.recorder.received).toHaveLength(1)
  expect(warnings()).toEqual([])
})

test.each([
  ['the transport', 48 * MiB, Infinity, /cannot take about \d+ bytes for \/raft\/InstallSnapshot/],
  ['a proxy', MiB, MiB, /refused \d+ bytes for \/raft\/InstallSnapshot as too large/],
])('a snapshot that is too large for %s fails, with one warning', async (_, size, proxyLimit, warning) => {
  const { sender, receiver, warnings } = await startPair({ proxyLimit })
  for (const attempt of [1, 2]) {
    sender.transport.send([snap(1, 2, new Uint8Array(size)), heartbeat(1, 2)])
    await until(() => sender.recorder.snapshots.length === attempt, 'the report')
    await until(() => receiver.recorder.received.length === attempt, 'the heartbeat')
  }
  expect(sender.recorder.snapshots.map(({ outcome }) => outcome)).toEqual(['failure', 'failure'])
  expect(warnings()).toEqual([expect.stringMatching(warning)])
})
