/** The reports about machines in the status, against a member on real sockets. */

import { defineMachine, type MachineNode, type Machines, table } from 'quorate/machines'
import { expect, test, vi } from 'vitest'
import { Member } from '../server/nodes.ts'
import { quorate } from '../support/command.ts'

function release(convert?: (row: number) => number) {
  const prices = defineMachine({
    state: () => ({ prices: table<number>() }),
    commands: { set: ({ state }, name: string, price: number) => state.prices.set(name, price) },
    queries: { get: ({ state }, name: string) => state.prices.get(name) },
    migrations: convert === undefined ? {} : { 2: { name: 'cents', rows: { prices: convert } } },
  })
  return { prices }
}

async function open<M extends Machines>(member: Member, machines: M): Promise<MachineNode<M>> {
  return (await member.open({ stateMachine: undefined, machines } as never)) as unknown as MachineNode<M>
}

test('the status names a failed migration until a corrected one has run', async () => {
  const member = await Member.create('a')
  const expectStatus = (...texts: string[]) =>
    vi.waitFor(async () => {
      const out = (await quorate('status', '--endpoints', member.address)).out.replaceAll(/\s+/g, ' ')
      for (const text of texts) expect(out).toContain(text)
    }, 30_000)

  await using first = await open(member, release())
  await first.machines.prices.set('tea', 3)
  await first.stop()
  await using faulty = await open(
    member,
    release(() => {
      throw new Error('invalid price')
    }),
  )
  await expectStatus(
    'DEGRADED',
    'The migration of prices to version 2 has failed: invalid price',
    'The old data is unchanged and in service.',
    'Correct the migration, and restart the members one at a time.',
  )
  expect(await faulty.machines.prices.get('tea')).toBe(3)
  await faulty.stop()
  await using corrected = await open(
    member,
    release((euros) => 100 * euros),
  )
  await expectStatus('HEALTHY')
  expect(await corrected.machines.prices.get('tea')).toBe(300)
})

test('the status names a running migration, and is healthy only after it', async () => {
  const member = await Member.create('a')
  const status = async () =>
    (await quorate('status', '--endpoints', member.address)).out.replaceAll(/\s+/g, ' ')
  await using first = await open(member, release())
  await first.machines.prices.set('tea', 3)
  await first.stop()
  let mayEnd = false
  let steps = 0
  const step = () => (mayEnd ? undefined : String(++steps))
  const prices = defineMachine({ state: () => ({}), commands: {}, migrations: { 2: { name: 'long', step } } })
  await using _second = await open(member, { prices })
  await vi.waitFor(() => expect(steps).toBeGreaterThan(0), 30_000)
  const running = await status()
  expect(running).toContain('DEGRADED')
  expect(running).toContain('The migration "long" is converting the data of prices to version 2.')
  expect(running).toContain('Wait until that is complete.')
  mayEnd = true
  await vi.waitFor(async () => expect(await status()).not.toContain('"long"'), 30_000)
})
