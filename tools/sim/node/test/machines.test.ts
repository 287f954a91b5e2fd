import { randomUUID } from 'node:crypto'
import { defineMachine, locks, map } from 'quorate/machines'
import { simulateMachines } from '../simulate.ts'
import { expect, test } from 'vitest'

const counter = defineMachine({
  state: () => ({ value: 0 }),
  commands: {
    add({ state }, amount: number) {
      if (amount < 0) throw new RangeError('negative')
      state.value += amount
    },
  },
})
const options = { voters: 3, durationMs: 5000, faults: [] } as const

test('simulates machines, the code of their members and an upgrade', async () => {
  let grants = 0
  await simulateMachines({
    ...options,
    machines: { counter, locks: locks(), flags: map<boolean>() },
    upgradeFrom: { counter, locks: locks() },
    workload: ({ machines }) => machines.counter.add(2).then(() => machines.flags.get('a')),
    check: (states) => states.counter.value % 2 === 0,
    onNodeStarted: ({ machines, signal }) => machines.locks.request('a', { signal }, () => grants++),
  })
  expect(grants).toBeGreaterThan(0)
})

test('an upgrade may edit a command, which may use any source of randomness', async () => {
  const edited = defineMachine({
    state: () => ({ value: 0 }),
    commands: { add: ({ state }, amount: number) => [(state.value += amount + Math.random()), randomUUID()] },
  })
  const { calls } = await simulateMachines({
    ...options,
    machines: { counter: edited },
    upgradeFrom: { counter },
    workload: ({ machines }) => machines.counter.add(2),
  })
  expect(calls.succeeded).toBeGreaterThan(0)
})

test('a rollout that crashes a leaving node is not taken for a failure of its handover', async () => {
  const machines = { counter }
  const run = simulateMachines({
    seed: 4,
    machines,
    upgradeFrom: machines,
    workload: (client) => client.machines.counter.add(2),
  })
  await expect(run).resolves.toHaveProperty('calls')
})

test('a seed determines the values of Math.random() and Date.now() in a command', async () => {
  const run = async (): Promise<unknown[]> => {
    const dice = defineMachine({ state: () => ({}), commands: { roll: () => [Math.random(), Date.now()] } })
    const rolls: unknown[] = []
    await simulateMachines({
      ...options,
      machines: { dice },
      workload: async ({ machines }) => rolls.push(await machines.dice.roll()),
    })
    return rolls
  }
  const rolls = await run()
  expect(new Set(rolls.map(String)).size).toBeGreaterThan(1)
  expect(await run()).toEqual(rolls)
})

test.each([
  [1, 'ApplicationCheck'],
  [-1, 'UnexpectedError'],
])('adding %i violates %s', async (amount, invariant) => {
  const run = simulateMachines({
    ...options,
    machines: { counter },
    workload: ({ machines }) => machines.counter.add(amount),
    check: (states) => states.counter.value % 2 === 0,
  })
  await expect(run).rejects.toMatchObject({ invariant })
})
