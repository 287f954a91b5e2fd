/** The logs of 1.0.0-rc.1 replay under its rule for the eviction of idempotency keys. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { MemNetwork, MemTransport } from 'quorate-raft'
import { openNode } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { type Command, memberOptions, mib } from './key-rule.ts'

test('a member that replays the log and one that loads a snapshot apply the same commands', async () => {
  const root = temporaryDirectory()
  const json = gunzipSync(readFileSync(new URL('fixtures/1.0.0-rc.1/keys.json.gz', import.meta.url)))
  for (const [path, base64] of JSON.parse(json.toString()) as [string, string][]) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), base64, 'base64')
  }

  const network = new MemNetwork()
  const open = (address: string) =>
    openNode({ ...memberOptions(root, address), transport: new MemTransport(network, { address }) })
  await using log = await open('log')
  await using snapshot = await open('snapshot')
  const states = () => Promise.all([log.read(), snapshot.read()])
  const propose = (...command: Command) => log.propose(command, { idempotencyKey: command[0] })

  const recorded = ['reused', 'large-1', 'large-2', 'reused', 'evicted', 'large-3', 'large-4', 'kept']
  expect(await states()).toEqual([recorded, recorded])

  // The snapshot still has this key. The cluster is not new, so its revisions continue.
  expect(await propose('evicted', 1000)).toMatchObject({ revision: 9 })
  // The earlier rule would now evict all recorded keys.
  await propose('large-5', 32 * mib)
  expect(await propose('kept', 0)).toMatchObject({ result: '8', revision: 8 })
  await expect(propose('large-3', 16 * mib)).rejects.toMatchObject({ code: 'ERR_RESULT_OUTDATED' })

  // A command of that release may have another encoding now, so its retry looks like a different command.
  const reason = 'idempotency-key-reused'
  for (const member of [log, snapshot]) {
    const retry = (idempotencyKey: string) => member.propose(['other', 0], { idempotencyKey })
    const message = expect.stringMatching(/1\.0\.0-rc\.1, the command may have been applied/) as string
    await expect(retry('kept')).rejects.toMatchObject({ reason, message })
    const fix = expect.stringMatching(/^Use a new key/) as string
    await expect(retry('evicted')).rejects.toMatchObject({ reason, fix })
  }
  const expected = [...recorded, 'evicted', 'large-5']
  expect(await states()).toEqual([expected, expected])
})
