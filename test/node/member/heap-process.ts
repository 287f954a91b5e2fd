/**
 * Fills a map with the default options until a write fails, makes room, writes again, and prints the outcome
 * as JSON. Usage: `heap-process DIRECTORY`
 */

import type { RefusedError } from 'quorate-raft/cluster'
import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

const node = await openNode({ name: 'a', directory: process.argv[2]!, machines: { docs: map<string>() } })
const { docs } = node.machines
const text = `€${'x'.repeat(200_000)}`
let rows = 0
try {
  for (; ; rows++) await docs.set(`doc-${rows}`, text)
} catch (error) {
  await docs.delete('doc-0')
  await docs.set('new', text)
  const { maxDataBytes } = node.metrics()
  process.stdout.write(JSON.stringify({ reason: (error as RefusedError).reason, rows, maxDataBytes }))
}
await node.stop()
