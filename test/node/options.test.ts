/** What a running node is given that it could not run with is refused before anything of it runs. */

import { MemStorage, RaftNode } from 'quorate'
import { MemNetwork, MemTransport } from 'quorate/testing'
import { expect, test } from 'vitest'

test.each([
  ['heartbeatIntervalMs', { heartbeatIntervalMs: 0.5 }],
  ['heartbeatIntervalMs', { heartbeatIntervalMs: 0 }],
  ['electionTimeoutMs', { electionTimeoutMs: Infinity }],
  ['electionTimeoutMs', { heartbeatIntervalMs: 50, electionTimeoutMs: 149 }],
  ['snapshots.everyEntries', { snapshots: { everyEntries: 0 } }],
  ['snapshots.minRatio', { snapshots: { minRatio: -1 } }],
  ['bootstrap.voters', { bootstrap: { voters: [2, 3] } }],
  ['maxCommandBytes', { maxCommandBytes: 0 }],
  ['stateMachine', { stateMachine: { apply: () => null } }],
])('%s is named where it is %j', async (option, wrong) => {
  const transport = new MemTransport(new MemNetwork())
  const options = {
    id: 1,
    stateMachine: { apply: () => null, snapshot: () => new Uint8Array(), restore: () => {} },
    storage: new MemStorage(),
    transport,
    bootstrap: { voters: [1] },
    ...wrong,
  }
  await expect(RaftNode.start(options as never)).rejects.toMatchObject({
    name: 'OptionsError',
    code: 'ERR_INVALID_OPTION',
    option,
  })
})
