/**
 * Reports a data directory that is deleted or moved, or replaced by a copy, while its member runs. Writes to
 * the open files still succeed, so the loss would otherwise show only at the next restart. The member is not
 * stopped, because its memory may hold the last copy of the data.
 */

import type { EmbeddedNode } from '../../cluster/operations/embedding.ts'

const intervalMs = 2000

/** Polls `isLost` until the node stops. */
export function watchDirectory(node: EmbeddedNode, path: string, isLost: () => boolean): void {
  if (node.lifecycle.hasStopped()) return
  const { clock, log } = node.config
  const message = `the directory ${path} or its lock file was deleted or moved, or replaced by a copy, so a restart may lose this node's data; run \`quorate-raft status\` for advice`
  const check = (): void => {
    const hasLostDirectory = isLost()
    node.reportDirectory(hasLostDirectory)
    if (hasLostDirectory) log('error', message, { path })
    cancel = clock.setTimer(intervalMs, check)
  }

  let cancel = clock.setTimer(intervalMs, check)
  node.lifecycle.onStopped(() => cancel())
}
