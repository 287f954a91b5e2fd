import { randomUUID } from 'node:crypto'
import { defineMachine, locks, map } from 'quorate/machines'
import { simulate } from '../index.ts'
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
const options = { voters: 3, durationMs: 5000, faults: [], shrink: false } as const

test('simulates machines, the code of their members and an upgrade', async () => {
  let grants = 0
  await simulate({
    ...options,
    machines: { counter, locks: locks(), flags: map<boolean>() },
    upgradeFrom: { machines: { counter, locks: locks() } },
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
  const { calls } = await simulate({
    ...options,
    machines: { counter: edited },
    upgradeFrom: { machines: { counter } },
    workload: ({ machines }) => machines.counter.add(2),
  })
  expect(calls.succeeded).toBeGreaterThan(0)
})

test('a rollout that crashes a leaving node is not taken for a failure of its handover', async () => {
  const machines = { counter }
  const run = simulate({
    seed: 4,
    shrink: false,
    machines,
    upgradeFrom: { machines },
    workload: (client) => client.machines.counter.add(2),
  })
  await expect(run).resolves.toHaveProperty('calls')
})

test('a seed determines the values of Math.random() and Date.now() in a command', async () => {
  const run = async (): Promise<unknown[]> => {
    const dice = defineMachine({ state: () => ({}), commands: { roll: () => [Math.random(), Date.now()] } })
    const rolls: unknown[] = []
    await simulate({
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
  const run = simulate({
    ...options,
    machines: { counter },
    workload: ({ machines }) => machines.counter.add(amount),
    check: (states) => states.counter.value % 2 === 0,
  })
  await expect(run).rejects.toMatchObject({ invariant })
  await expect(run).rejects.toThrow(/^Seed \d+ failed after/)
  await expect(run).rejects.not.toHaveProperty('replay.machine')
})
