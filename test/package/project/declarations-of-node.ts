/**
 * Like declarations.ts, for a library that imports only `quorate-raft/node`. The types of these values are
 * from other entry points.
 */

import { openNode, type OpenNodeOptions } from 'quorate-raft/node'

export async function open(options: OpenNodeOptions<number, number>) {
  const node = await openNode(options)
  const status = node.status()
  return { node, status, confState: status.confState, tcp: options.tcp, wal: options.wal }
}
