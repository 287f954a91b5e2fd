/** Opens a member, and prints the advice of its error. Usage: `permission-process DIRECTORY` */

import type { RaftError } from 'quorate-raft'
import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

try {
  const node = await openNode({ name: 'a', directory: process.argv[2]!, machines: { flags: map() } })
  await node.stop()
} catch (error) {
  process.stdout.write((error as RaftError).fix)
}
