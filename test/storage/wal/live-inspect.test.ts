import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Entry } from 'quorate'
import { WalStorage } from 'quorate/wal'
import { expect, test } from 'vitest'
import { startSteps } from '../../../src/storage/wal/file-system.ts'
import { inspect } from '../../../src/storage/wal/inspect.ts'
import { nodeFileSystem } from '../../../src/storage/wal/node-file-system.ts'

test('a log that is written to, and whose old files go meanwhile, is not called damaged', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-inspect-'))
  const directory = join(folder, 'log')
  const log = await WalStorage.open({ directory, cluster: 'test', node: 1, segmentSize: 2 ** 18 })
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const state = { isOver: false }
  const writing = (async () => {
    for (let index = 0; !state.isOver;) {
      const entries: Entry[] = []
      for (let i = 0; i < 20; i++)
        entries.push({ type: 'EntryNormal', term: 1, index: ++index, data: new Uint8Array(200) })
      await log.write({ hardState: null, entries, snapshot: null, mustSync: true })
      if (index % 1000 > 0) continue
      await log.writeSnapshot(index, confState, new Uint8Array(20_000))
      log.compact(index - 100)
    }
  })()
  try {
    for (let i = 0; i < 400; i++)
      expect((await startSteps(nodeFileSystem, inspect(directory, false))).lines.at(-1)).toBe(
        'INTACT: it can be opened',
      )
  } finally {
    state.isOver = true
    await writing
    await log.close()
    rmSync(folder, { recursive: true })
  }
})
