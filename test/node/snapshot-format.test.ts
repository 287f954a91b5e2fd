import fc from 'fast-check'
import { StorageError } from 'quorate'
import { expect, test } from 'vitest'
import { initialMembership } from '../../src/node/membership.ts'
import { Sessions } from '../../src/node/sessions.ts'
import { concatChunks, encodeHeader, readHeader } from '../../src/node/snapshot-format.ts'

const membership = {
  ...initialMembership([{ id: 1, address: 'höst' }]),
  storageIds: new Map([[2, 2 ** 52 - 1]]),
  removed: new Set([3, 4]),
}
const snapshot = { index: 7, term: 1, confState: membership.confState, data: new Uint8Array() }
const header = encodeHeader({ membership, sessions: new Sessions() })

async function* split(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += size)
    yield await Promise.resolve(bytes.subarray(offset, offset + size))
}

test('the header and the state round-trip for any chunk size', () =>
  fc.assert(
    fc.asyncProperty(fc.uint8Array(), fc.integer({ min: 1, max: 60 }), async (body, size) => {
      const chunks = split(Uint8Array.of(...header, ...body), size)
      const { state, rest } = await readHeader(snapshot, chunks)
      expect(state.membership).toEqual(membership)
      expect(Uint8Array.of(...rest, ...(await concatChunks(chunks)))).toEqual(body)
    }),
  ))

test('a truncated header or another version is a storage error', async () => {
  const truncated = Array.from(header, (_, length) => header.subarray(0, length))
  for (const bytes of [...truncated, header.with(2, 9)])
    await expect(readHeader(snapshot, split(bytes, 5))).rejects.toThrow(StorageError)
})

test('an empty header, which other implementations write, takes the membership from the snapshot', async () => {
  const { state } = await readHeader(snapshot, split(Uint8Array.of(...header.subarray(0, 3), 0, 0, 0, 0), 5))
  expect(state.membership).toMatchObject({ confState: snapshot.confState, confIndex: 7 })
})
