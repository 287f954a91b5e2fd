import fc from 'fast-check'
import { expect, test } from 'vitest'
import { encodeFrame, type Frame, FrameReader, frameKinds, longestFrame } from './framing.ts'

const plain = ({ kind, body }: Frame) => ({ kind, body: [...body] })

test('a frame is its length, its kind, and what it holds, as the other programs write it', () => {
  expect([...encodeFrame(frameKinds.message, Uint8Array.of(7, 8), Uint8Array.of(9))]).toEqual([
    0, 0, 0, 4, 2, 7, 8, 9,
  ])
  expect([...encodeFrame(frameKinds.answer)]).toEqual([0, 0, 0, 1, 4])
})

test('frames come out as they went in, wherever the socket cuts them', () => {
  const frames = fc.array(
    fc.record({ kind: fc.integer({ min: 1, max: 5 }), body: fc.uint8Array({ maxLength: 40 }) }),
    {
      maxLength: 8,
    },
  )
  fc.assert(
    fc.property(frames, fc.array(fc.nat(60)), (sent, cuts) => {
      const bytes = Buffer.concat(sent.map(({ kind, body }) => encodeFrame(kind, body)))
      const reader = new FrameReader()
      const received: Frame[] = []
      let at = 0
      for (const cut of [...cuts, bytes.length]) {
        // As a socket does: a Buffer, whose memory is used again.
        const chunk = Buffer.from(bytes.subarray(at, at + cut))
        received.push(...reader.push(chunk))
        at += chunk.length
      }
      expect(received.map(plain)).toEqual(sent.map(plain))
    }),
  )
})

test('what was read is not changed by what the socket does with its memory', () => {
  const chunk = Buffer.from(encodeFrame(frameKinds.message, Uint8Array.of(1, 2, 3)))
  const [frame] = new FrameReader().push(chunk)
  chunk.fill(0)
  expect(frame === undefined ? null : [...frame.body]).toEqual([1, 2, 3])
  expect(frame?.body.byteOffset).toBe(0)
})

test.each([0, longestFrame + 2, 2 ** 32 - 1])(
  'a frame of %i bytes is refused before memory is taken for it',
  (length) => {
    const head = new Uint8Array(5)
    new DataView(head.buffer).setUint32(0, length)
    expect(() => new FrameReader().push(head)).toThrow(RangeError)
  },
)
