/** Events, which a migration converts on delivery, and stored results, which no migration converts. */

import {
  CommandRejectedError,
  defineMachine,
  type Machines,
  type Migration,
  ResultOutdatedError,
  type Watched,
} from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { packResult, unpackResult } from '../../../src/cluster/state/results.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { connectTo } from '../../client/cluster.ts'
import { sessionCommand } from '../../cluster/sessions.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, start, take } from '../cluster.ts'

const amountOf = (euros: number, version: number) => (version < 2 ? { euros } : { cents: 100 * euros })

const eventToCents = ({ euros }: { euros: number }) => ({ cents: 100 * euros })

interface ReleaseOptions {
  /** The step of the migration to version 2, which changes the amounts from euros to cents. */
  readonly migrateToCents?: () => void
  /** The earliest version whose results the release accepts. The default is the release's own version. */
  readonly minVersion?: number
}

function release({ migrateToCents, minVersion }: ReleaseOptions = {}) {
  const bank = defineMachine({
    state: () => ({}),
    commands: {
      deposit({ emit, version }, euros: number) {
        const amount = amountOf(euros, version)
        if (euros < 0) throw new CommandRejectedError('negative', { details: amount })
        emit(amount)
        return amount
      },
      quote: ({ version }, euros: number) => amountOf(euros, version),
      depositLater: ({ setTimer }) => setTimer('deposit', { afterMs: 10 }),
    },
    onTimer: ({ emit, version }) => emit(amountOf(1, version)),
    minVersion,
    initialVersion: 1,
    migrations:
      migrateToCents === undefined
        ? {}
        : { 2: { name: 'cents', step: migrateToCents, events: eventToCents } },
  })
  const other = defineMachine({ state: () => ({}), commands: { ping: ({ emit }) => emit('ping') } })
  return { bank, other }
}

/** The bank's state is empty, so its migration only has to raise the version. */
function convertNothing(): void {}

const eurosOnly = release()
const centsOnly = release({ migrateToCents: convertNothing })
const centsOrEuros = release({ migrateToCents: convertNothing, minVersion: 1 })
const before = { idempotencyKey: 'before' }
const after = { idempotencyKey: 'after' }
const rejected = { idempotencyKey: 'rejected' }
const outdated = { code: 'ERR_RESULT_OUTDATED', applied: 'yes', machine: 'bank', method: 'deposit' }
const oldItem = { event: { cents: 500 }, version: 2 }
const newItem = { event: { cents: 700 }, version: 2 }

async function deploy(cluster: NodeCluster, machines: Machines, ids = cluster.ids): Promise<void> {
  for (const id of ids) await (await cluster.restart(id, running(machines))).barrier()
}

function migrated(cluster: NodeCluster): Promise<void> {
  return cluster.until(() => cluster.ids.every((id) => accessOf(cluster, id).find('bank').dataVersion === 2))
}

function history(machine: { watch(options: object): AsyncIterator<Watched<unknown>> }, count: number) {
  return take(machine.watch({ after: '0' }), count)
}

/** Each returns a node that has obtained its state in that way. */
const sources: Record<string, (cluster: NodeCluster) => Promise<number>> = {
  'the rollout': () => Promise.resolve(2),
  async 'a replay of the log'(cluster) {
    await deploy(cluster, centsOnly, [2])
    return 2
  },
  async 'a restart from a snapshot'(cluster) {
    await cluster.node(2).snapshot()
    await deploy(cluster, centsOnly, [2])
    return 2
  },
  async 'a snapshot from the leader'(cluster) {
    for (const id of cluster.ids) await cluster.node(id).snapshot()
    cluster.options = running(centsOnly, cluster.options)
    await cluster.join(4, 'learner')
    return 4
  },
  async 'the restore of a backup'(cluster) {
    const backup = await concatChunks(cluster.node(1).backup())
    for (const id of cluster.ids) cluster.crash(id)
    const clock = cluster.time.createClock()
    cluster.host(4).clock = clock
    const storage = await cluster.openStorage(4)
    await restoreBackup(storage, { name: 'n4', backup, clock })
    await storage.close()
    await cluster.start(4, running(centsOnly))
    return 4
  },
}

for (const [source, obtainState] of Object.entries(sources))
  clusterTest(`members and clients recognize old events and results after ${source}`, async (cluster) => {
    const on = await start(cluster, eurosOnly, { snapshots: { trailingEntries: 0 } })
    await on(1).bank.with(before).deposit(5)
    await expect(on(1).bank.with(rejected).deposit(-1)).rejects.toThrow(CommandRejectedError)
    await deploy(cluster, centsOnly)
    await migrated(cluster)
    await on(2).bank.with(after).deposit(7)

    const id = await obtainState(cluster)
    const { machines } = await connectTo(cluster, centsOnly, [id])
    for (const { bank } of [on(id), machines]) {
      const retry = bank.with(before).deposit(5)
      await expect(retry).rejects.toThrow(ResultOutdatedError)
      await expect(retry).rejects.toThrow('The command was applied')
      await expect(retry).rejects.toMatchObject(outdated)
      await expect(bank.with(rejected).deposit(-1)).rejects.toMatchObject({ details: { euros: -1 } })
      expect(await bank.with(after).deposit(7)).toEqual({ cents: 700 })
    }
    await on(id).bank.depositLater()
    for (const { bank } of [on(id), machines])
      expect(await history(bank, 3)).toMatchObject([oldItem, newItem, { event: { cents: 100 }, version: 2 }])
  })

clusterTest('the first upgraded member recognizes what the earlier release produces', async (cluster) => {
  const on = await start(cluster, eurosOnly)
  await on(1).bank.quote(1)
  await deploy(cluster, centsOnly, [2])
  const { machines } = await connectTo(cluster, centsOnly, [2])
  const watched = [on(2), machines].map(({ bank }) => history(bank, 2))
  await on(1).bank.with(before).deposit(5)
  await expect(on(2).bank.with(before).deposit(5)).rejects.toMatchObject(outdated)
  expect(await on(3).bank.with(before).deposit(5)).toEqual({ euros: 5 })
  await deploy(cluster, centsOnly, [3, 1])
  await migrated(cluster)
  await on(2).bank.deposit(7)
  for (const items of watched) expect(await items).toMatchObject([oldItem, newItem])
})

clusterTest("neither a failed migration nor another machine's raises the version", async (cluster) => {
  const on = await start(cluster, eurosOnly)
  await on(1).bank.quote(1)
  let hasFailed = false
  const fail = (): never => {
    hasFailed = true
    throw new Error('bad row')
  }
  await deploy(cluster, release({ migrateToCents: fail, minVersion: 1 }))
  await cluster.until(() => hasFailed)
  await on(1).bank.with(before).deposit(5)
  await deploy(cluster, centsOnly)
  await migrated(cluster)
  await on(1).other.ping()
  await expect(on(1).bank.with(before).deposit(5)).rejects.toMatchObject(outdated)
  expect(await history(on(1).bank, 1)).toMatchObject([oldItem])
  expect(await history(on(1).other, 1)).toMatchObject([{ version: 1 }])
})

clusterTest('a new machine has its version at once, also on a member that lacks it', async (cluster) => {
  const on = await start(cluster, { other: eurosOnly.other } as typeof eurosOnly)
  await deploy(cluster, centsOnly, [1])
  await cluster.elect(1)
  await on(1).bank.deposit(7)
  await on(1).bank.with(after).quote(7)
  await cluster.node(2).barrier()
  await cluster.node(2).snapshot()
  await deploy(cluster, centsOnly, [2])
  expect(await on(2).bank.with(after).quote(7)).toEqual({ cents: 700 })
  expect(await history(on(2).bank, 1)).toMatchObject([newItem])
})

clusterTest("a client's own `minVersion` decides, also after it has lost a response", async (cluster) => {
  const on = await start(cluster, eurosOnly)
  await on(1).bank.with(before).deposit(5)
  await deploy(cluster, centsOrEuros)
  await migrated(cluster)
  const { machines, network } = await connectTo(cluster, centsOnly)
  network.route = (message) => {
    if (!message.includes(outdated.code)) return 1
    network.route = () => 1
    return 'cut'
  }
  await expect(machines.bank.with(before).deposit(5)).rejects.toMatchObject(outdated)
  await deploy(cluster, centsOnly)
  const { bank } = (await connectTo(cluster, centsOrEuros)).machines
  expect(await bank.with(before).deposit(5)).toEqual({ euros: 5 })
})

clusterTest('the results in a session keep their versions in a snapshot', async (cluster) => {
  await start(cluster, eurosOnly)
  const session = await cluster.node(2).sessions.open()
  const deposit = (sequence: number, { bank }: typeof eurosOnly) => {
    const details = { ...sessionCommand(session, sequence, 0), caller: bank.resolved }
    return accessOf(cluster, 2).call('commands', ['bank', 'deposit', 5], {}, details)
  }
  await deposit(1, eurosOnly)
  await deploy(cluster, centsOnly)
  await migrated(cluster)
  await deposit(2, centsOnly)
  await cluster.node(2).snapshot()
  await deploy(cluster, centsOnly, [2])
  await expect(deposit(1, centsOnly)).rejects.toMatchObject(outdated)
  expect(await deposit(1, centsOrEuros)).toEqual({ euros: 5 })
  expect(await deposit(2, centsOnly)).toEqual({ cents: 500 })
})

type Conversion = Migration<unknown, number>['events']

/** Has one migration for each conversion, from version 2 on. */
function converting(conversions: Conversion[], minVersion?: number) {
  const bank = defineMachine({
    state: () => ({}),
    commands: { deposit: ({ emit }, amount: number) => emit(amount) },
    minVersion,
    migrations: Object.fromEntries(conversions.map((events, i) => [i + 2, { name: 'a', step() {}, events }])),
  })
  return { bank }
}

const times = (factor: number) => (amount: number) => factor * amount
const refusal = (version: number) => ({
  reason: 'incompatible-data',
  message: expect.stringMatching(`migration ${version} does not convert.*events: 'unchanged'`) as string,
})

const deliveries: [title: string, Conversion[], minVersion: number | undefined, expected: object][] = [
  [
    'every conversion in order',
    [times(100), 'unchanged', (n: number) => n + 1],
    undefined,
    { event: 501, version: 4 },
  ],
  ['no conversion', [undefined], undefined, refusal(2)],
  ['a gap below `minVersion`', [times(100), undefined], undefined, refusal(3)],
  ['a gap that `minVersion` covers', [times(100), undefined], 2, { event: 500, version: 2 }],
  ['a conversion after a gap', [undefined, times(10)], 1, { event: 5, version: 1 }],
  ['a conversion that returns nothing', [() => undefined as never], 1, { code: 'ERR_HANDLER_FAILED' }],
]

for (const [title, conversions, minVersion, expected] of deliveries)
  clusterTest(`an old event meets ${title}`, async (cluster) => {
    const on = await start(cluster, converting([]))
    await on(1).bank.deposit(5)
    const [first] = await history(on(1).bank, 1)
    const machines = converting(conversions, minVersion)
    await deploy(cluster, machines)
    await cluster.until(() => accessOf(cluster, 2).find('bank').dataVersion === conversions.length + 1)
    await on(2).bank.deposit(7)

    for (const { bank } of [on(2), (await connectTo(cluster, machines)).machines]) {
      const stream = bank.watch({ after: '0' })
      const outcome = await stream.next().then(
        ({ value }) => value as unknown,
        (error: unknown) => error,
      )
      expect(outcome).toMatchObject(expected)
      expect(stream.position).toBe(outcome instanceof Error ? '0' : first?.position)
      expect((await stream.next()).done).toBe(outcome instanceof Error)
      expect(await take(bank.watch({ after: first?.position }), 1)).toMatchObject([{ event: 7 }])
    }
  })

clusterTest("an event is converted only up to the watcher's own version", async (cluster) => {
  const on = await start(cluster, converting([]))
  await on(1).bank.deposit(5)
  await deploy(cluster, converting([times(100), times(10)], 2))
  await cluster.until(() => accessOf(cluster, 2).find('bank').dataVersion === 3)
  const { machines } = await connectTo(cluster, converting([times(100)]))
  expect(await history(machines.bank, 1)).toMatchObject([{ event: 500, version: 2 }])
  expect(await history(on(2).bank, 1)).toMatchObject([{ event: 5000, version: 3 }])
})

const laterEvents: [title: string, Conversion[], isDelivered: boolean][] = [
  ['a conversion', [times(100)], false],
  ['no declaration', [undefined], false],
  ['a conversion after unchanged events', ['unchanged', times(100)], false],
  ['unchanged events', ['unchanged', 'unchanged'], true],
]

for (const [title, conversions, isDelivered] of laterEvents)
  clusterTest(`an old client's watcher meets a migration with ${title}`, async (cluster) => {
    const on = await start(cluster, converting([]))
    const { bank } = (await connectTo(cluster, converting([]))).machines
    const open = bank.watch({ after: '0' })
    await on(1).bank.deposit(5)
    const current = converting(conversions, 1)
    await deploy(cluster, current)
    await cluster.until(() => accessOf(cluster, 2).find('bank').dataVersion === conversions.length + 1)
    await bank.deposit(7)

    // The second stream gets the old event and the error at once.
    for (const stream of [open, bank.watch({ after: '0' })]) {
      const [old] = await take(stream, 1)
      expect(old).toMatchObject({ event: 5, version: 1 })
      const outcome = await stream.next().catch((error: unknown) => error)
      expect(outcome).toMatchObject(isDelivered ? { value: { event: 7 } } : { reason: 'outdated-client' })
      const { machines } = await connectTo(cluster, current)
      expect(await take(machines.bank.watch({ after: old?.position }), 1)).toMatchObject([{ event: 7 }])
    }
  })

test.each([1, 32, 33, 10_000])('a cached result keeps the version %i', (version) => {
  const result = { kind: 'value', bytes: Uint8Array.of(7), version } as const
  expect(unpackResult(packResult(result, 300))).toEqual([result, 300])
})
