/**
 * Records `fixtures/1.0.0-rc.1/keys.json.gz`, which has the files of two members in base64, by path. The
 * argument is the `dist` folder of that release:
 *
 *   npx tsx test/compatibility/record-key-rule-main.ts DIST
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import type * as Root from 'quorate-raft'
import type * as Node from 'quorate-raft/node'
import { memberOptions, mib } from './key-rule.ts'

const dist = resolve(process.argv[2] ?? '')
const { MemNetwork, MemTransport } = (await import(join(dist, 'index.js'))) as typeof Root
const { openNode } = (await import(join(dist, 'node.js'))) as typeof Node

const root = mkdtempSync(join(tmpdir(), 'quorate-'))
const network = new MemNetwork()
const open = (address: string) =>
  openNode({ ...memberOptions(root, address), transport: new MemTransport(network, { address }) })
const [log, snapshot] = await Promise.all([open('log'), open('snapshot')])

// Two large results evict `reused`, which is then applied again. `large-4` exceeds the limit by less than the
// size of `evicted`. That key is therefore evicted alone, and remains in the block that it shares with
// `large-3`.
for (const command of [
  ['reused', 0],
  ['large-1', 16 * mib],
  ['large-2', 16 * mib],
  ['reused', 0],
  ['evicted', 1000],
  ['large-3', 16 * mib],
  ['large-4', 16 * mib - 600],
  ['kept', 0],
] as const)
  await snapshot.propose(command, { idempotencyKey: command[0] })
await snapshot.snapshot()
await Promise.all([log.stop(), snapshot.stop()])

const files = readdirSync(root, { recursive: true, encoding: 'utf8' })
  .filter((path) => statSync(join(root, path)).isFile())
  .map((path) => [path, readFileSync(join(root, path), 'base64')])
writeFileSync(new URL('fixtures/1.0.0-rc.1/keys.json.gz', import.meta.url), gzipSync(JSON.stringify(files)))
rmSync(root, { recursive: true })
