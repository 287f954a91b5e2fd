/** Processes come and go: what is under way when one stops, and whom the others take for the node when two claim to be it. */

import { connect, type Socket } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import type { TransportHandler } from 'quorate'
import { type PeerAddress, TcpTransport } from 'quorate/tcp'
import { expect, onTestFinished, test } from 'vitest'
import { beat, until } from '../../support/recorder.ts'
import { local } from './nodes.ts'

const deaf: TransportHandler = { receive() {}, unreachable() {}, snapshotSent() {} }

async function started(
  id: number,
  handler: TransportHandler,
  options: Partial<ConstructorParameters<typeof TcpTransport>[0]> = {},
): Promise<TcpTransport> {
  const transport = new TcpTransport({ cluster: 'test', listen: { port: 0 }, peers: new Map(), ...options })
  await transport.start(id, handler)
  onTestFinished(() => transport.stop())
  return transport
}

// Broken: a connection from the same port, taken in the turn in which the one before ended, was neither counted nor ever closed.
test('who says nothing is turned down after a while, also if he comes again from the same port at once', async () => {
  const node = await started(1, deaf, { connectTimeout: 200 })
  const { port } = node.address as PeerAddress
  const silent: Socket[] = []
  for (let i = 0; i < 20; i++) {
    const first = connect({ port, host: '127.0.0.1' })
    await new Promise((resolve) => first.once('connect', resolve))
    const { localPort } = first
    await setTimeout(1)
    first.resetAndDestroy()
    const again = connect({ port, host: '127.0.0.1', localPort: localPort as number })
    silent.push(again.on('error', () => {}).resume())
    await setTimeout(0)
  }
  await until(() => silent.every(({ destroyed }) => destroyed), 'the end of all connections')
})

// Broken: everything was still sent to the earlier process, whose own connections were turned down.
test('of two processes that are a node the later one is sent to, as soon as it connects', async () => {
  const got: string[] = []
  const hears = (name: string): TransportHandler => ({ ...deaf, receive: () => void got.push(name) })
  const earlier = await started(3, hears('earlier'), { incarnation: 100 })
  let where = earlier.address as PeerAddress
  const one = await started(1, deaf, { peers: () => where })
  one.send([beat(1, 3, 1)])
  await until(() => got.includes('earlier'), 'a message')

  const peers = new Map([[1, one.address as PeerAddress]])
  const later = await started(3, hears('later'), { incarnation: 200, peers })
  where = later.address as PeerAddress
  await until(() => {
    one.send([beat(1, 3, 2)])
    return got.at(-1) === 'later'
  }, 'a message for the later one')
})

// Broken: who was told that a node stops never heard so, and did not know what had become of what it had asked.
test('an answer that is there leaves before the node does', async () => {
  let reply: ((answer: Uint8Array) => void) | null = null
  const answer = (): Promise<Uint8Array> => new Promise((resolve) => (reply = resolve))
  const other = await started(2, { ...deaf, handleRequest: answer })
  const one = await started(1, deaf, { peers: new Map([[2, other.address as PeerAddress]]) })
  const asked = one.request(2, Uint8Array.of(1))
  await until(() => reply !== null, 'the question')
  reply!(Uint8Array.of(42))
  await other.stop()
  expect(await asked).toEqual(Buffer.of(42))
})

test('a message that is lost since its peer has another address is reported', async () => {
  const lost: number[] = []
  const one = await started(
    1,
    { ...deaf, unreachable: (peer) => void lost.push(peer) },
    { peers: new Map([[2, local(9)]]) },
  )
  one.send([beat(1, 2, 1)])
  one.setPeer(2, local(10))
  await until(() => lost.length > 0, 'a report')
})
