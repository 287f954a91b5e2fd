/**
 * A program that uses every stable export of the machines and the client, and no experimental one. It is
 * only compiled. Every 1.x release must compile it, so add to it, but do not change what it has.
 */

import { type Client, connect, type ConnectOptions, type TlsFiles, TransportError } from 'quorate-raft/client'
import {
  type Calendar,
  CommandRejectedError,
  type Election,
  type Fence,
  type Followed,
  type FollowOptions,
  HandlerError,
  type HeldLock,
  type HistoryOptions,
  type JobInfo,
  type JobRun,
  type Leader,
  type Lock,
  type LockInfo,
  LockLostError,
  type LockMode,
  type LockOptions,
  locks,
  type LocksClient,
  type LockSnapshot,
  type Machine,
  type MachineCallOptions,
  type MachineClients,
  type MachineNode,
  type Machines,
  type MachinesOptions,
  map,
  type KeyDescription,
  type MapChange,
  type MapClient,
  type MapEntry,
  type MapEvent,
  type MapMethods,
  type MapOptions,
  type MapPage,
  type MapRange,
  type MapUpdate,
  type ObserveOptions,
  OptionsError,
  OutcomeUnknownError,
  PositionError,
  RaftError,
  RefusedError,
  type RegisterOptions,
  type Registration,
  ResultCodecError,
  ResultOutdatedError,
  type ScheduleOptions,
  scheduler,
  type SchedulerClient,
  type SetOptions,
  type SlotOptions,
  type SlotRecord,
  UsageError,
  type WaitingLockOptions,
  type WithMachines,
  type WatchOptions,
  type WatchStream,
} from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { type MachineTestCluster, startTestCluster } from 'quorate-raft/testing'

const history: HistoryOptions = { maxBytes: 2 ** 20 }
const mapOptions: MapOptions = { history }
const priceMap: Machine<MapClient<number>> = map<number>(mapOptions)

// Without an annotation, the declaration of this value shows that the compiler can name its type.
export const machines = { prices: priceMap, locks: locks(), jobs: scheduler() } satisfies Machines
type App = typeof machines

export async function useMap(prices: MapClient<number>, signal: AbortSignal): Promise<unknown[]> {
  const callOptions: MachineCallOptions = { signal, timeoutMs: 1000, idempotencyKey: 'a', priority: 'high' }
  const methods: MapMethods<number> = prices.with(callOptions)
  const expiry: SetOptions = { ttlMs: 1000 }
  await methods.set('tea', 3, expiry)

  const price: number | undefined = await prices.get('tea')
  const updates: MapUpdate<number>[] = [
    { key: 'tea', value: 4, expected: price, ttlMs: 1000 },
    { key: 'milk', delete: true },
    { key: 'rum', expected: undefined },
  ]
  const outcomes: boolean[] = [
    await prices.compareAndSet('tea', price, 5),
    await prices.update(updates),
    await prices.delete('tea'),
  ]

  const range: MapRange = { prefix: 't', after: 'ta', before: 'tz', limit: 10, reverse: true }
  const page: MapPage<number> = await prices.list(range)
  const seen: unknown[] = [outcomes, page.entries, page.more]

  const watchOptions: WatchOptions = { after: page.position, key: 'tea', failIfStale: true, signal }
  const stream: WatchStream<MapEvent<number>> = prices.watch(watchOptions)
  seen.push(stream.position satisfies WatchOptions['after'])
  for await (const item of stream) {
    const { event, position }: MapEvent<number> = item
    const change: MapChange<number> = event
    seen.push(position, change.type === 'set' ? change.value : change.key)
    // @ts-expect-error The version of a machine's data would be mistaken for the version of the key.
    seen.push(item.version)
  }

  const followOptions: FollowOptions = { prefix: 't', failIfStale: true, signal }
  for await (const item of prices.follow(followOptions)) {
    const { entries, change, position }: Followed<number> = item
    seen.push(entries.get('tea'), change, position)
  }
  return seen
}

export async function useLocks(client: LocksClient, signal: AbortSignal): Promise<LockInfo[]> {
  const mode: LockMode = 'shared'
  const waiting: WaitingLockOptions = { mode, signal, ttlMs: 5000 }
  const token: number = await client.request('import', waiting, (lock: Lock) => lock.token)
  await client.request('import', (lock) => lock.signal.throwIfAborted())

  const immediate: LockOptions = { ifAvailable: true }
  const lock: HeldLock | null = await client.acquire('import', immediate)
  await lock?.release()
  await client.forceRelease('import', { token })

  const { held, pending }: LockSnapshot = await client.query('import')
  return [...held, ...pending]
}

export async function useElection(client: LocksClient, signal: AbortSignal): Promise<boolean> {
  const election: Election = client.election('consumer', { ttlMs: 5000, signal })
  await election.run((leadership) => [leadership.token, leadership.signal.aborted])
  await client.election('other').run()
  return election.isLeader()
}

export async function useJobs(jobs: SchedulerClient): Promise<SlotRecord[]> {
  const cron: Calendar = { nextRun: (after) => new Date(after.getTime() + 1000) }
  const slots: SlotOptions = { cron, missed: 'latest' }
  const options: ScheduleOptions = { ...slots, maxAttempts: 3, timeoutMs: 60_000, ttlMs: 5000 }
  const stop: () => void = jobs.schedule('report', options, ({ slot, attempt, token, signal }: JobRun) => [
    slot,
    attempt,
    token,
    signal.aborted,
  ])

  await jobs.pause('report')
  await jobs.resume('report')
  await jobs.trigger('report')
  const list: JobInfo[] = await jobs.list()
  stop()
  await jobs.remove('report')
  return list.flatMap((job) => job.history)
}

export async function useMember(): Promise<unknown[]> {
  const node: MachineNode<App> = await openNode({ name: 'a', directory: 'data', machines, maxDataBytes: 1e8 })
  const metrics = node.metrics()
  await node.stop()
  return [
    metrics.maxDataBytes,
    metrics.jobs.map(({ name, problem }) => [name, problem]),
    metrics.machines.map(({ name, dataBytes }) => [name, dataBytes]),
  ]
}

export async function useClient(tls: TlsFiles): Promise<unknown[]> {
  const options: ConnectOptions<App> = { endpoints: ['127.0.0.1:7100'], machines, tls }
  const client: Client<App> = await connect(options)
  const { prices }: MachineClients<App> = client.machines
  const seen = [await prices.get('tea'), client.health(), client.member]
  await client.close()
  return seen
}

export async function useTestCluster(): Promise<void> {
  const cluster: MachineTestCluster<App> = await startTestCluster({ machines })
  const client = await cluster.connect({ machines: { prices: priceMap } })
  await client.machines.prices.set('tea', 3)
  await cluster.restartNode('a', { machines })
  await cluster.stop()
}

export function describeError(error: unknown): string | null | undefined {
  if (error instanceof RefusedError || error instanceof OutcomeUnknownError) return error.reason
  if (error instanceof CommandRejectedError || error instanceof HandlerError) return error.reason
  if (error instanceof PositionError) return error.reason
  if (error instanceof OptionsError) return error.option
  if (error instanceof RaftError) return error.machine
  return null
}

export const errorClasses = [LockLostError, ResultCodecError, TransportError, UsageError]

export const releaseOptions: MachinesOptions = { droppedNames: ['flags'] }

export type MemberOptions = WithMachines<{ name: string }, App>

export async function useRecipes(app: MachineClients<App>, signal: AbortSignal): Promise<unknown[]> {
  const registerOptions: RegisterOptions = { ttlMs: 5000 }
  const registration: Registration = await app.prices.register('offer', 1, registerOptions)
  await registration.unregister()

  const entry: MapEntry<number> | undefined = await app.prices.getEntry('tea')
  await app.prices.update([{ key: 'tea', value: 6, expectedRevision: entry?.revision }])
  const description: KeyDescription<number> | undefined = await app.prices.describe('tea')
  const increment = (fence: Fence): Promise<number> => app.prices.with({ fence }).increment('tea', 2)
  const seen: unknown[] = [
    description?.expiresInMs,
    await app.locks
      .request('import', { limit: 3 }, increment)
      .catch((error: unknown) => error instanceof ResultOutdatedError),
  ]

  const observeOptions: ObserveOptions = { failIfStale: true, signal }
  for await (const item of app.locks.election('controller', { value: 'a:80' }).observe(observeOptions)) {
    const leader: Leader<string> | null = item
    seen.push(leader?.member, leader?.token, leader?.value)
  }
  return seen
}
