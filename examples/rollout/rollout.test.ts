/**
 * Rolls out a release with a migration while nodes crash and the network is partitioned.
 *
 * To see the test fail, remove the check of `version` in `deposit`. An upgraded node that leads before the
 * migration then stores cents, and the migration multiplies them by 100 again.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { defineMachine, table } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'

const oldBank = defineMachine({
  state: () => ({ balances: table<number>() }),
  commands: {
    deposit({ state: { balances } }, name: string, euros: number) {
      balances.set(name, (balances.get(name) ?? 0) + euros)
    },
  },
})

// This release stores cents.
const bank = defineMachine({
  state: () => ({ balances: table<number>() }),
  commands: {
    deposit({ state: { balances }, version }, name: string, euros: number) {
      const amount = version < 2 ? euros : 100 * euros
      balances.set(name, (balances.get(name) ?? 0) + amount)
    },
  },
  queries: { stored: ({ state }, name: string) => state.balances.get(name) },
  minVersion: 1,
  migrations: { 2: { name: 'cents', rows: { balances: (euros) => 100 * euros } } },
})

const names = ['node-1', 'node-2', 'node-3']
const anyStep = fc.record({
  action: fc.constantFrom('upgrade', 'crash', 'isolate'),
  name: fc.constantFrom(...names),
  ms: fc.nat(3000),
})
const anySteps = fc.array(anyStep, { minLength: 1 })

await test('a rollout keeps every deposit', async () => {
  const property = fc.property(fc.nat(), anySteps, async (seed, steps) => {
    const cluster = await startTestCluster({ seed, machines: { bank: oldBank } })
    try {
      const client = await cluster.connect()
      for (const { action, name, ms } of steps) {
        const deposit = client.machines.bank.deposit('ann', 1)
        if (action === 'upgrade') await cluster.restartNode(name, { machines: { bank } })
        else if (action === 'crash') await cluster.restartNode(name)
        else cluster.network.isolate(name)
        await cluster.advance(ms)
        cluster.network.heal()
        await deposit
      }
      for (const name of names) await cluster.restartNode(name, { machines: { bank } })
      await cluster.advance(20_000)
      const { machines } = await cluster.connect({ machines: { bank } })
      assert.equal(await machines.bank.stored('ann'), 100 * steps.length)
    } finally {
      await cluster.stop()
    }
  })
  await fc.assert(property, { numRuns: 50 })
})
