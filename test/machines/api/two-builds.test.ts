/**
 * A bundler or tsx may give an application the ES build of the package, and its machines the CommonJS one.
 */

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import type * as library from 'quorate-raft/machines'
import { expect } from 'vitest'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { start } from '../cluster.ts'

clusterTest('a node runs machines from another build of the package', async (cluster) => {
  const outfile = join(temporaryDirectory(), 'machines.cjs')
  buildSync({ entryPoints: ['src/machines/index.ts'], bundle: true, platform: 'node', outfile })
  const other = createRequire(import.meta.url)(outfile) as typeof library
  const names = other.defineMachine({
    state: () => ({ rows: other.table([['first', 1]]) }),
    commands: { replace: ({ state }) => void (state.rows = other.table([['second', 2]])) },
    queries: { keys: ({ state }) => [...state.rows.keys()] },
  })

  const on = await start(cluster, { names, values: other.map<number>(), locks: other.locks() })
  expect(await on(2).names.keys()).toEqual(['first'])
  await on(2).names.replace()
  expect(await on(3).names.keys()).toEqual(['second'])

  const lock = await on(2).locks.acquire('lock')
  await on(2).values.set('key', 1)
  await lock.release()
  expect(await on(3).values.get('key')).toBe(1)
})
