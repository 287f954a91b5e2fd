import fc from 'fast-check'
import { expect, test } from 'vitest'
import { encodeFrame, type Frame, FrameReader, frameKinds, maxBodyBytes } from './framing.ts'

const plain = ({ kind, body }: Frame) => ({ kind, body: [...body] })

test('encodes a frame as length, kind and body', () => {
  expect([...encodeFrame(frameKinds.message, Uint8Array.of(7, 8), Uint8Array.of(9))]).toEqual([
    0, 0, 0, 4, 2, 7, 8, 9,
  ])
  expect([...encodeFrame(frameKinds.response)]).toEqual([0, 0, 0, 1, 4])
})

test('reassembles frames split at arbitrary chunk boundaries', () => {
  const frames = fc.array(
    fc.record({ kind: fc.integer({ min: 1, max: 5 }), body: fc.uint8Array({ maxLength: 40 }) }),
    {
      maxLength: 8,
    },
  )
  fc.assert(
    fc.property(frames, fc.array(fc.nat(60)), (sent, chunkSizes) => {
      const bytes = Buffer.concat(sent.map(({ kind, body }) => encodeFrame(kind, body)))
      const reader = new FrameReader()
      const received: Frame[] = []
      let offset = 0
      for (const size of [...chunkSizes, bytes.length]) {
        const chunk = Buffer.from(bytes.subarray(offset, offset + size))
        received.push(...reader.push(chunk))
        offset += chunk.length
      }
      expect(received.map(plain)).toEqual(sent.map(plain))
    }),
  )
})

test('copies the frame body out of the input chunk', () => {
  const chunk = Buffer.from(encodeFrame(frameKinds.message, Uint8Array.of(1, 2, 3)))
  const [frame] = new FrameReader().push(chunk)
  chunk.fill(0)
  expect(frame === undefined ? null : [...frame.body]).toEqual([1, 2, 3])
  expect(frame?.body.byteOffset).toBe(0)
})

test.each([0, maxBodyBytes + 2, 2 ** 32 - 1])(
  'rejects a frame length of %i before the body arrives',
  (length) => {
    const header = new Uint8Array(5)
    new DataView(header.buffer).setUint32(0, length)
    expect(() => new FrameReader().push(header)).toThrow(RangeError)
  },
)
