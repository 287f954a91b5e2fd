import { connect } from 'node:net'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import type { NodeId } from 'quorate'
import { transportSuite } from 'quorate/testing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Recorder } from '../../test/support/recorder.ts'
import { type AddressBook, FramedTransport } from './framed-transport.ts'
import { encodeFrame, frameKinds } from './framing.ts'

async function startTransport(
  addresses: AddressBook,
  id: NodeId,
): Promise<{ transport: FramedTransport; recorder: Recorder }> {
  const transport = new FramedTransport(addresses, 'etcd')
  const recorder = new Recorder()
  await transport.start(id, recorder)
  onTestFinished(() => transport.stop())
  return { transport, recorder }
}

describe('FramedTransport', () => {
  transportSuite({
    test,
    create: () => {
      const addresses: AddressBook = new Map()
      return { open: () => new FramedTransport(addresses, 'etcd') }
    },
    wait: setTimeout,
    skip: { discover: 'the nodes of a mixed cluster have no names' },
    timeoutMs: 5000,
    quietMs: 30,
    overloadBytes: 2 ** 25,
  })

  test('resolves a request with its response, and rejects it if the handler fails or the peer is unknown', async () => {
    const addresses: AddressBook = new Map()
    const [client, server] = [await startTransport(addresses, 1), await startTransport(addresses, 2)]
    server.recorder.handleRequest = (peer, request) =>
      request[0] === 0 ? Promise.reject(new Error('no')) : Promise.resolve(Uint8Array.of(peer, ...request))
    expect([...(await client.transport.request(2, Uint8Array.of(5, 6)))]).toEqual([1, 5, 6])
    await expect(client.transport.request(2, Uint8Array.of(0))).rejects.toMatchObject({
      mayHaveArrived: true,
    })
    await expect(client.transport.request(3, Uint8Array.of(5))).rejects.toMatchObject({
      mayHaveArrived: false,
    })
  })

  test.each([
    ['a missing hello frame', encodeFrame(frameKinds.message, new Uint8Array(8))],
    ['an unknown frame kind', Buffer.concat([hello(2), encodeFrame(77)])],
    ['a malformed message', Buffer.concat([hello(2), encodeFrame(frameKinds.message, Uint8Array.of(255))])],
    ['an oversized frame', Buffer.concat([hello(2), Uint8Array.of(255, 255, 255, 255, 2)])],
  ])('closes only the offending connection on %s', async (_, bytes) => {
    const addresses: AddressBook = new Map()
    const [{ transport, recorder }, other] = [
      await startTransport(addresses, 1),
      await startTransport(addresses, 2),
    ]
    const socket = connect(Number(addresses.get(1)?.split(':')[1]), '127.0.0.1')
    socket.on('error', () => {})
    socket.resume()
    socket.write(bytes)
    await once(socket, 'close')
    other.transport.send([{ type: 'MsgTimeoutNow', from: 2, to: 1, term: 3 }])
    while (recorder.received.length === 0) await setTimeout(5)
    expect(recorder.received).toEqual([{ type: 'MsgTimeoutNow', from: 2, to: 1, term: 3 }])
    await transport.stop()
  })
})

function hello(id: number): Uint8Array {
  return encodeFrame(frameKinds.hello, Uint8Array.of(0, 0, 0, 0, 0, 0, 0, id))
}
