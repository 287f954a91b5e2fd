import { rmSync } from 'node:fs'
import { storageSuite } from 'quorate-raft/testing'
import { test } from 'vitest'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { FileStorage } from '../file-storage.ts'

storageSuite({
  test,
  create: () => new FileStorage(`${temporaryDirectory()}/log`),
  reopen: ({ path }) => new FileStorage(path),
  destroy: ({ path }) => rmSync(path),
  skip: { crash: 'power loss cannot be simulated on this file system' },
})
