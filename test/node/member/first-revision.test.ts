import { MemNetwork, MemTransport } from 'quorate-raft'
import { locks } from 'quorate-raft/machines'
import { openNode, restoreBackup } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { systemClock } from '../../../src/common/time/clock.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { ListMachine } from '../../support/node-cluster.ts'

const machines = { locks: locks() }
const clockAt = (offsetMs: () => number) => ({ ...systemClock, wallTime: () => Date.now() + offsetMs() })
const alone = () => ({ name: 'a', directory: temporaryDirectory(), logger: false }) as const

test('tokens increase from a cluster to a new one, and then to a restored one', async () => {
  const tokens: number[] = []
  const restored = alone()
  for (const member of [alone(), alone(), restored]) {
    await using node = await openNode({ ...member, machines })
    for (const _ of [1, 2]) await node.machines.locks.request('lock', ({ token }) => tokens.push(token))
    if (tokens.length === 4)
      await restoreBackup({ name: 'a', directory: restored.directory, backup: node.backup() })
  }
  expect(new Set(tokens).size).toBe(6)
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b))
})

test('tokens increase across two restores of a cluster that has formed with a clock that was ahead', async () => {
  let offsetMs = 9 * 3_600_000
  const tokens: number[] = []
  await using first = await openNode({ ...alone(), machines, clock: clockAt(() => offsetMs) })
  await first.machines.locks.request('lock', ({ token }) => tokens.push(token))
  offsetMs = 0
  const backup = await concatChunks(first.backup())
  for (const member of [alone(), alone()]) {
    await restoreBackup({ name: 'a', directory: member.directory, backup })
    await using node = await openNode({ ...member, machines })
    await node.machines.locks.request('lock', ({ token }) => tokens.push(token))
  }
  expect([...new Set(tokens)].toSorted((a, b) => a - b)).toEqual(tokens)
})

test('the first revision is replayed from the log, and the index does not skip', async () => {
  const member = alone()
  const before = Date.now()
  await using first = await openNode({ ...member, stateMachine: new ListMachine() })
  const { revision } = await first.propose('a')
  expect(revision).toBeGreaterThan(before * 1000)
  expect(revision).toBeLessThanOrEqual(Date.now() * 1000 + 1)
  expect(first.status().applied).toBeLessThan(10)
  await first.stop()

  await using second = await openNode({ ...member, stateMachine: new ListMachine() })
  expect(await second.propose('b')).toMatchObject({ result: 2, revision: revision + 1 })
})

test('a cluster that starts with a later version skips before it activates that version', async () => {
  const stateMachine = Object.assign(new ListMachine(), { version: 3 })
  await using node = await openNode({ ...alone(), stateMachine })
  expect((await node.propose('a')).revision).toBeGreaterThan(1e15)
})

test('a new cluster skips before it closes a session of an earlier cluster', async () => {
  await using earlier = await openNode({ ...alone(), stateMachine: new ListMachine() })
  const session = await earlier.sessions.open()
  const { revision } = await earlier.propose('a')

  await using node = await openNode({ ...alone(), stateMachine: new ListMachine() })
  await node.sessions.close(session)
  expect((await node.propose('a')).revision).toBeGreaterThan(revision)
})

test('a leader with a wrong clock starts from the time of the majority', async () => {
  const network = new MemNetwork()
  const open = (name: string, offsetMs = 0) =>
    openNode({
      ...alone(),
      name,
      members: { a: 'a', b: 'b', c: 'c' },
      transport: new MemTransport(network, { address: name }),
      clock: clockAt(() => offsetMs),
      stateMachine: new ListMachine(),
    })
  await using a = await open('a', 86_400_000)
  await using b = await open('b')
  await using _ = await open('c')
  await a.barrier()
  await a.transferLeadership('a')
  expect(Math.abs((await b.propose('a')).revision / 1000 - Date.now())).toBeLessThan(60_000)
})

test.each([1, 2])(
  'the activation of the format level of a new cluster at version %i sets no revision and no time',
  async (version) => {
    let offsetMs = 86_400_000
    const timestamps: number[] = []
    const stateMachine = Object.assign(new ListMachine(), { version, initialVersion: version })
    stateMachine.apply = (_, context) => timestamps.push(context!.timestamp)
    await using node = await openNode({ ...alone(), clock: clockAt(() => offsetMs), stateMachine })
    expect(await node.barrier()).toBe(0)
    expect(node.status()).toMatchObject({ version, formatLevel: 2 })

    offsetMs = 0
    const { revision } = await node.propose('a')
    for (const time of [revision / 1000, ...timestamps])
      expect(Math.abs(time - Date.now())).toBeLessThan(60_000)
  },
)

test('`activateVersion` at the start of a new cluster sets no revision', async () => {
  let offsetMs = 86_400_000
  await using node = await openNode({
    ...alone(),
    clock: clockAt(() => offsetMs),
    stateMachine: new ListMachine(),
  })
  expect(await node.activateVersion()).toBe(1)

  offsetMs = 0
  expect(Math.abs((await node.propose('a')).revision / 1000 - Date.now())).toBeLessThan(60_000)
})

test('a new cluster refuses commands while its time is beyond the year 2200', async () => {
  let offsetMs = 1e13
  await using node = await openNode({
    ...alone(),
    clock: clockAt(() => offsetMs),
    stateMachine: new ListMachine(),
  })
  await expect(node.propose('a')).rejects.toMatchObject({ reason: 'wrong-clock', applied: 'no' })
  offsetMs = 0
  expect((await node.propose('a')).revision).toBeLessThanOrEqual(Date.now() * 1000 + 1)
})
