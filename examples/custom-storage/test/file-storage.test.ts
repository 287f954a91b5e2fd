import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { storageSuite } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { FileStorage } from '../file-storage.ts'

storageSuite({
  test,
  create: () => new FileStorage(`${temporaryDirectory()}/log`),
  reopen: ({ path }) => new FileStorage(path),
  destroy: ({ path }) => rmSync(path),
  skip: { crash: 'power loss cannot be simulated on this file system' },
})

test('a damaged file is refused', () => {
  const path = join(temporaryDirectory(), 'log')
  new FileStorage(path).saveMetadata(Buffer.from('intact'))
  writeFileSync(path, readFileSync(path, 'latin1').replace('intact', 'broken'), 'latin1')
  expect(() => new FileStorage(path)).toThrow('incorrect data check')
})
