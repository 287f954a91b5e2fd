/**
 * Runs raw-cluster.ts through random sequences of failures. It needs fast-check 5.
 *
 * To see the test fail, apply `ready.entries` in place of `ready.committedEntries` in raw-cluster.ts.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { RawNode } from 'quorate-raft'
import { assertPersisted } from 'quorate-raft/testing'
import { createCluster, encode } from './raw-cluster.ts'

const anyStep = fc.record({
  action: fc.constantFrom('propose', 'disconnect', 'reconnect', 'restart'),
  node: fc.constantFrom(0, 1, 2),
  ticks: fc.nat(20),
})
const anySteps = fc.array(anyStep, { maxLength: 40, size: 'max' })

await test('all nodes apply the same commands in the same order', async () => {
  const property = fc.property(anySteps, (steps) => {
    const { members, settle, tick } = createCluster()
    const history: string[] = [] // The first command at each position.
    for (const member of members) member.onSend = (message) => assertPersisted(member.storage, message)

    for (const [serial, { action, node, ticks }] of steps.entries()) {
      const target = members[node]
      if (action === 'propose') target.raw.propose(encode(`${serial}`))
      else if (action === 'restart') {
        // Only the storage survives. The node applies its log again.
        target.raw = new RawNode({ id: target.raw.id, storage: target.storage })
        target.commands = []
        target.applied = 1
      } else target.connected = action === 'reconnect'
      settle()
      tick(ticks)
      for (const { commands } of members)
        for (const [position, command] of commands.entries()) {
          history[position] ??= command
          assert.equal(command, history[position])
        }
    }

    // Once the network heals, every node catches up and applies a new command.
    for (const member of members) member.connected = true
    tick(100)
    members[0].raw.propose(encode('last'))
    settle()
    const { commands } = members[0]
    const count = commands.filter((command) => command === 'last').length
    assert.equal(count, 1, `The last command was applied ${count} times`)
    assert.deepEqual(commands.slice(0, history.length), history)
    for (const member of members) assert.deepEqual(member.commands, commands)
  })
  await fc.assert(property, { numRuns: 200 })
})
