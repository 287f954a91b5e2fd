/**
 * A sample of every kind of operation in a log entry. Some occur only after a failure, so no recorded cluster
 * has them all.
 */

import type { CommandOperation, Operation } from '../../src/cluster/state/envelope.ts'

const context = { revision: 5, term: 6, timestamp: 7, elapsed: 8, version: 9 }
const prefixes: readonly Partial<CommandOperation>[] = [
  {},
  { version: 2 },
  { caller: { minVersion: 2, version: 3 } },
  { evaluation: { counter: 1, base: [2, 3], checksum: 4, context } },
  { evaluation: { counter: 1, base: [2, 3], checksum: 4, digest: new Uint8Array(16).fill(10), context } },
]
const command = { type: 'command', command: Uint8Array.of(1, 2, 3) } as const

/** A new type of operation does not compile until it has a sample. */
const samples: { readonly [Type in Operation['type']]: readonly Extract<Operation, { type: Type }>[] } = {
  command: [null, 'key'].flatMap((idempotencyKey) =>
    [null, { session: 300, sequence: 2, acknowledged: 1 }].flatMap((requestId) =>
      Array.from(prefixes, (prefix) => ({ ...command, ...prefix, idempotencyKey, requestId })),
    ),
  ),
  openSession: [{ type: 'openSession', nonce: 2 ** 40 }],
  closeSession: [{ type: 'closeSession', session: 300 }],
  admit: [{ type: 'admit', node: 1, storageId: 2 }],
  skipTo: [{ type: 'skipTo', index: 2 ** 50 }],
  startRevisions: [{ type: 'startRevisions', revision: 2 ** 50 }],
  requestChecksums: [{ type: 'requestChecksums' }],
  reportChecksum: [{ type: 'reportChecksum', node: 1, index: 2, checksum: 'abc', version: 3 }],
  activateVersion: [{ type: 'activateVersion', version: 2, formatLevel: 1, confIndex: 3 }],
  revertVersion: [{ type: 'revertVersion', version: 2 }],
}

export const operations: readonly Operation[] = Object.values(samples).flat()
