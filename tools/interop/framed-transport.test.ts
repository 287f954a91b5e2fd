/** The transport that the mixed cluster uses keeps the contract, and closes the door on what is no frame. */

import { connect } from 'node:net'
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import type { NodeId } from 'quorate'
import { transportSuite } from 'quorate/testing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Recorder } from '../../test/support/recorder.ts'
import { type AddressBook, FramedTransport } from './framed-transport.ts'
import { encodeFrame, frameKinds } from './framing.ts'

/** A started transport, and who listens to it. */
async function started(
  book: AddressBook,
  id: NodeId,
): Promise<{ transport: FramedTransport; recorder: Recorder }> {
  const transport = new FramedTransport(book, 'etcd')
  const recorder = new Recorder()
  await transport.start(id, recorder)
  onTestFinished(() => transport.stop())
  return { transport, recorder }
}

describe('over the framed socket', () => {
  transportSuite({
    test,
    create: () => {
      const book: AddressBook = new Map()
      return { open: () => new FramedTransport(book, 'etcd') }
    },
    wait: setTimeout,
    patience: 5000,
    quiet: 30,
    overload: 2 ** 25,
  })

  test('a question is answered, and one that nobody answers is not waited for', async () => {
    const book: AddressBook = new Map()
    const [one, two] = [await started(book, 1), await started(book, 2)]
    two.recorder.handleRequest = (peer, question) =>
      question[0] === 0 ? Promise.reject(new Error('no')) : Promise.resolve(Uint8Array.of(peer, ...question))
    expect([...(await one.transport.request(2, Uint8Array.of(5, 6)))]).toEqual([1, 5, 6])
    await expect(one.transport.request(2, Uint8Array.of(0))).rejects.toMatchObject({ mayHaveArrived: true })
    await expect(one.transport.request(3, Uint8Array.of(5))).rejects.toMatchObject({ mayHaveArrived: false })
  })

  test.each([
    ['no hello', encodeFrame(frameKinds.message, new Uint8Array(8))],
    ['a frame of no known kind', Buffer.concat([hello(2), encodeFrame(77)])],
    ['what is no message', Buffer.concat([hello(2), encodeFrame(frameKinds.message, Uint8Array.of(255))])],
    ['a frame that is too long', Buffer.concat([hello(2), Uint8Array.of(255, 255, 255, 255, 2)])],
  ])('%s ends the connection, and nothing else', async (_, bytes) => {
    const book: AddressBook = new Map()
    const [{ transport, recorder }, other] = [await started(book, 1), await started(book, 2)]
    const socket = connect(Number(book.get(1)?.split(':')[1]), '127.0.0.1')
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
