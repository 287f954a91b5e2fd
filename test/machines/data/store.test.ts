import { expect, test } from 'vitest'
import { Store, type Write } from '../../../src/machines/data/store.ts'

const bytesOf = (byte: number) => new Uint8Array(100).fill(byte)
const checksumOf = (...writes: Write[]) => new Store().withWrites(writes).checksum

test('the checksum depends only on the rows, even if two of them have shared their bytes', () => {
  const shared = bytesOf(1)
  const both: Write[] = [
    ['t', 'a', shared],
    ['t', 'b', shared],
  ]
  expect(checksumOf(...both)).toBe(checksumOf(['t', 'a', bytesOf(1)], ['t', 'b', bytesOf(1)]))
  expect(checksumOf(...both, ['t', 'a', bytesOf(2)], ['t', 'b', null])).toBe(
    checksumOf(['t', 'a', bytesOf(2)]),
  )
})

test('the checksum of a row of bytes is that of 1.0.0-rc.2', () => {
  expect(checksumOf(['t', 'a', bytesOf(1)])).toBe(-358383897)
})
