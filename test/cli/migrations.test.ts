/** The reports about machines in the status, against a member on real sockets. */

import { defineMachine, type MachineNode, type Machines, table } from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { Member } from '../node/nodes.ts'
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

async function open<M extends Machines>(
  member: Member,
  machines: M,
  maxDataBytes?: number,
): Promise<MachineNode<M>> {
  return (await member.open({
    stateMachine: undefined,
    machines,
    maxDataBytes,
  } as never)) as unknown as MachineNode<M>
}

function expectStatus(member: Member, ...texts: string[]): Promise<void> {
  return vi.waitFor(async () => {
    const out = (await quorate('status', '--endpoints', member.address)).out.replaceAll(/\n {2}\| |\s+/g, ' ')
    for (const text of texts) expect(out).toContain(text)
  }, 30_000)
}

test('the status names a failed migration until a corrected one has run', async () => {
  const member = await Member.create('a')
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
    member,
    'DEGRADED',
    'The migration of prices to version 2 has failed: invalid price',
    'The old data is unchanged.',
    'The machine prices is paused until its data has version 2 instead of 1, and the migration has failed.',
    'Correct the cause, and restart the members one at a time.',
  )
  await expect(faulty.machines.prices.get('tea')).rejects.toMatchObject({ reason: 'incompatible-data' })
  await faulty.stop()
  await using corrected = await open(
    member,
    release((euros) => 100 * euros),
  )
  await expectStatus(member, 'HEALTHY')
  expect(await corrected.machines.prices.get('tea')).toBe(300)
})

test('the status says that a late migration is tried again, and a faster correction runs', async () => {
  const member = await Member.create('a')
  await using first = await open(member, release())
  await first.machines.prices.set('tea', 3)
  await first.stop()
  const blocking = release((euros) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 510)
    return 100 * euros
  })
  await using late = await open(member, blocking)
  await expectStatus(member, 'The leader tries again, at intervals that double. If every attempt fails, make')
  await late.stop()
  await using corrected = await open(
    member,
    release((euros) => 100 * euros),
  )
  expect(await vi.waitFor(() => corrected.machines.prices.get('tea'), 30_000)).toBe(300)
})

test('the status and the log guide the rollout and the rollback of a faulty migration', async () => {
  const a = await Member.create('a')
  const b = await Member.create('b', { join: [a.address], role: 'learner' })
  const faulty = release(() => {
    throw new Error('invalid price')
  })
  await (await open(a, release())).stop()
  await a.listPeer()
  let nodeA = await open(a, release())
  let nodeB = await open(b, release())
  await nodeB.machines.prices.set('tea', 3)
  await nodeA.stop()
  nodeA = await open(a, faulty)
  await expectStatus(a, 'release: b.', 'Start or upgrade those members, or roll back the others.')
  await nodeB.stop()
  nodeB = await open(b, faulty)
  const rollback =
    'You can also roll back, unless another migration of the release has completed, or the activation has raised the format level above what the earlier release reads'
  await expectStatus(a, 'has failed: invalid price', rollback)
  expect(a.logs.error.join()).toContain(rollback)

  await nodeB.stop()
  nodeB = await open(b, release())
  await expectStatus(a, 'Continue the rollback or the correction until all members run the same release.')
  await nodeA.stop()
  await open(a, release())
  await expectStatus(a, 'HEALTHY')
  expect(await nodeB.machines.prices.get('tea')).toBe(3)
})

test('the status names a running migration, and is healthy only after it', async () => {
  const member = await Member.create('a')
  await using first = await open(member, release())
  await first.machines.prices.set('tea', 3)
  await first.stop()
  let mayEnd = false
  let steps = 0
  const step = () => (mayEnd ? undefined : String(++steps))
  const prices = defineMachine({
    state: () => ({ prices: table() }),
    commands: {},
    migrations: { 2: { name: 'long', step } },
  })
  await using second = await open(member, { prices })
  await expectStatus(
    member,
    'DEGRADED',
    'The migration "long" is converting the data of prices to version 2.',
    'Wait until that is complete.',
  )
  mayEnd = true
  await expectStatus(member, 'HEALTHY')
  await second.stop()
})

test('the status names a failing timer until a corrected handler has run', async () => {
  const member = await Member.create('a')
  const seats = (onTimer: () => void) => ({
    seats: defineMachine({
      state: () => ({}),
      commands: { hold: ({ setTimer }, seat: string) => setTimer(seat, { afterMs: 0 }) },
      onTimer,
    }),
  })
  await using faulty = await open(
    member,
    seats(() => {
      throw new Error('no such table')
    }),
  )
  await faulty.machines.seats.hold('A1')
  await expectStatus(
    member,
    'DEGRADED',
    'The handler of 1 timer of seats has failed at its latest attempt, as for the key "A1": no such table',
    'Correct `onTimer`, and restart the members one at a time.',
    'Each timer is retried until it succeeds, or a command clears it.',
  )
  await faulty.stop()
  await using corrected = await open(
    member,
    seats(() => {}),
  )
  await expectStatus(member, 'HEALTHY')
  await corrected.stop()
})

test('the status names a changed and an undeclared field until a migration has converted them', async () => {
  const member = await Member.create('a')
  type State = Record<string, unknown>
  const shop = (initial: () => State, migrations = {}) => ({
    shop: defineMachine({ state: initial, commands: { touch() {} }, migrations }),
  })
  await using first = await open(
    member,
    shop(() => ({ prices: new Map(), legacy: 0 })),
  )
  await first.machines.shop.touch()
  await first.stop()
  const edited = (): State => ({ prices: table() })
  await using second = await open(member, shop(edited))
  await expectStatus(
    member,
    'DEGRADED',
    'The machine shop is paused, because its field prices is stored as a plain value',
    'Next: The data is unchanged. If this persists, deploy a release that can read or migrate it.',
  )
  await second.stop()
  const step = ({ state }: { state: State }) => void (state['prices'] = table())
  await using third = await open(member, shop(edited, { 2: { name: 'table', step } }))
  await expectStatus(
    member,
    'HEALTHY',
    'Warning: The machine shop has stored fields that state() does not declare: legacy.',
  )
  await third.stop()
})

test('the status shows the size of each machine, warns before the quota, and is degraded at it', async () => {
  const member = await Member.create('a')
  await using node = await open(member, release(), 1000)
  await node.machines.prices.set('x'.repeat(600), 3)
  await expectStatus(
    member,
    'Data: prices 804 B (quota 1000 B)',
    'HEALTHY',
    'Warning: The data of the machines uses 80% of the quota of a, which is 1000 bytes.',
  )

  await node.machines.prices.set('x'.repeat(69), 3)
  await expect(node.machines.prices.set('y', 3)).rejects.toMatchObject({ reason: 'quota-exceeded' })
  await expectStatus(member, 'DEGRADED', 'uses 97% of the quota', 'Next: Delete data')
})
