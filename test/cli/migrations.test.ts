/** The report of a failed migration in the status, against a member on real sockets. */

import { defineMachine, type MachineNode, table } from 'quorate/machines'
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

test('the status names a failed migration until a corrected one has run', async () => {
  const member = await Member.create('a')
  const open = async (machines: ReturnType<typeof release>) =>
    (await member.open({ stateMachine: undefined, machines } as never)) as unknown as MachineNode<
      typeof machines
    >
  const expectStatus = (...texts: string[]) =>
    vi.waitFor(async () => {
      const out = (await quorate('status', '--endpoints', member.address)).out.replaceAll(/\s+/g, ' ')
      for (const text of texts) expect(out).toContain(text)
    }, 30_000)

  await using first = await open(release())
  await first.machines.prices.set('tea', 3)
  await first.stop()
  await using faulty = await open(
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
  await using corrected = await open(release((euros) => 100 * euros))
  await expectStatus('HEALTHY')
  expect(await corrected.machines.prices.get('tea')).toBe(300)
})
