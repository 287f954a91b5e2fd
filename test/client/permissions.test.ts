/** What the application of a restricted client sees, in a test cluster. */

import { type Client, OutcomeUnknownError, RaftError } from 'quorate-raft/client'
import { locks, map, scheduler } from 'quorate-raft/machines'
import { type ClientPermissions, startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test } from 'vitest'

const machines = { flags: map<number>(), locks: locks(), jobs: scheduler() }
type Clients = Client<typeof machines>['machines']

const code = 'ERR_PERMISSION_DENIED'
const levels = { none: {}, read: { '*': 'read' }, write: { '*': 'write' } } as const

async function startCluster(permissions: ClientPermissions | undefined, size = 1) {
  const logs: string[] = []
  const log = (_: unknown, message: string): void => void logs.push(message)
  const logger = { info() {}, warn: log, error: log }
  const cluster = await startTestCluster({ seed: 1, size, machines, permissions, logger })
  onTestFinished(() => cluster.stop())
  return { cluster, logs, member: (await cluster.leader()).machines }
}

async function first(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of stream) return
}

/** `member` has no restrictions. */
type Row = readonly [needs: 'read' | 'write', call: (client: Clients, member: Clients) => Promise<unknown>]

/** The compiler requires a row for each method. `schedule` returns no promise, and has a test of its own. */
const methods: {
  readonly [Name in keyof Clients]: Record<Exclude<keyof Clients[Name], 'schedule'>, Row>
} & { readonly election: Record<'run' | 'observe', Row> } = {
  flags: {
    get: ['read', ({ flags }) => flags.get('a')],
    getEntry: ['read', ({ flags }) => flags.getEntry('a')],
    describe: ['read', ({ flags }) => flags.describe('a')],
    list: ['read', ({ flags }) => flags.list()],
    follow: ['read', ({ flags }) => first(flags.follow())],
    watch: [
      'read',
      async ({ flags }, member) => {
        const { position } = await member.flags.list()
        await member.flags.set('watched', 1)
        await first(flags.watch({ after: position }))
      },
    ],
    set: ['write', ({ flags }) => flags.set('a', 1)],
    delete: ['write', ({ flags }) => flags.delete('watched')],
    compareAndSet: ['write', ({ flags }) => flags.compareAndSet('b', undefined, 1)],
    update: ['write', ({ flags }) => flags.update([{ key: 'c', value: 1 }])],
    increment: ['write', ({ flags }) => flags.increment('d', 1, { ttlMs: 60_000 })],
    register: ['write', async ({ flags }) => (await flags.register('e', 1)).unregister()],
    with: ['write', ({ flags }) => flags.with({ priority: 'high' }).increment('f')],
  },
  locks: {
    query: ['read', (client) => client.locks.query()],
    request: ['write', (client) => client.locks.request('a', () => {})],
    acquire: ['write', async (client) => (await client.locks.acquire('a', { ifAvailable: true }))?.release()],
    forceRelease: ['write', (client) => client.locks.forceRelease('held')],
    election: ['read', (client) => first(client.locks.election('held').observe({ failIfStale: true }))],
  },
  election: {
    observe: ['read', (client) => first(client.locks.election('a').observe())],
    run: [
      'write',
      (client) => {
        const done = new AbortController()
        return client.locks.election('a', { signal: done.signal }).run(() => done.abort())
      },
    ],
  },
  jobs: {
    list: ['read', ({ jobs }) => jobs.list()],
    pause: ['write', ({ jobs }) => jobs.pause('report')],
    resume: ['write', ({ jobs }) => jobs.resume('report')],
    trigger: ['write', ({ jobs }) => jobs.trigger('report')],
    remove: ['write', ({ jobs }) => jobs.remove('report')],
  },
}

test.each(Object.keys(levels))('each method of the built-in machines, with the access %s', async (level) => {
  const { cluster, member } = await startCluster(levels)
  await member.locks.acquire('held')
  member.jobs.schedule('report', { everyMs: 3_600_000 }, () => {})
  await member.flags.set('watched', 1)
  await cluster.advance(100)
  const client = (await cluster.connect({ name: level })).machines

  const state = async () => ({
    flags: (await member.flags.list()).entries,
    locks: (await member.locks.query()).held.map(({ id }) => id),
    jobs: await member.jobs.list(),
  })
  const before = await state()
  const now = (): number => cluster.nodes[0]!.time().timestamp
  for (const [group, rows] of Object.entries(methods)) {
    for (const [method, [needs, call]] of Object.entries<Row>(rows)) {
      const calledAt = now()
      const error = await call(client, member).then(
        () => null,
        (thrown: unknown) => thrown as RaftError,
      )
      const label = `${group}.${method}`
      if (level === 'write' || level === needs) {
        expect(error, label).toBeNull()
        continue
      }
      const machine = group === 'election' ? 'locks' : group
      // `forceRelease` first reads the holders.
      const access = level === 'none' && method === 'forceRelease' ? 'read' : needs
      expect(error, label).toMatchObject({ code, machine, applied: 'no', constructor: RaftError })
      expect(error?.message).toContain(`the client ${level} ${access} access to the machine ${machine}`)
      expect(now() - calledAt, label).toBeLessThan(50)
    }
  }
  if (level !== 'write') expect(await state()).toEqual(before)
})

test.each(['none', 'read'])(
  'a job with the access %s logs the refusal, and runs once it may',
  async (name) => {
    const { cluster, logs } = await startCluster(levels)
    let runs = 0
    const { jobs } = (await cluster.connect({ name })).machines
    jobs.schedule('report', { everyMs: 1000 }, () => void runs++)
    await cluster.advance(5000)
    expect(runs).toBe(0)
    expect(
      logs.filter((line) => /^cannot schedule the job report: .* does not grant/.test(line)),
    ).toHaveLength(1)

    await cluster.restartNode('node-1', { permissions: { [name]: { jobs: 'write' } } })
    await cluster.advance(5000)
    expect(runs).toBeGreaterThan(0)
  },
)

test('a withdrawn right ends a lock, an election, a registration and `follow`', async () => {
  const { cluster } = await startCluster({ app: { '*': 'write' } })
  const client = (await cluster.connect({ name: 'app' })).machines
  const lock = await client.locks.acquire('a')
  const registration = await client.flags.register('a', 1)
  const stream = client.flags.follow()
  await stream.next()
  const ended = Promise.allSettled([
    client.locks.election('b').run(),
    client.locks.acquire('a'),
    stream.next(),
  ])
  await cluster.advance(100)

  await cluster.restartNode('node-1', { permissions: { app: {} } })
  expect(await ended).toMatchObject([{ reason: { code } }, { reason: { code } }, { reason: { code } }])
  await cluster.advance(3000)
  expect(lock.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST', cause: { code } })
  expect(registration.signal.reason).toMatchObject({ code })
})

test('a command that is refused when it is sent again has an unknown outcome', async () => {
  const { cluster } = await startCluster({ app: { flags: 'write' } })
  const { flags } = (await cluster.connect({ name: 'app' })).machines
  await flags.increment('n')
  cluster.network.cut('node-1', 'app')
  const outcome = flags.increment('n').catch((error: unknown) => error)
  await cluster.advance(100)
  await cluster.restartNode('node-1', { permissions: { app: { flags: 'read' } } })
  cluster.network.heal()

  expect(await outcome).toBeInstanceOf(OutcomeUnknownError)
  expect(await outcome).toMatchObject({
    applied: 'unknown',
    message: expect.stringContaining('does not grant the client app write access') as string,
  })
  // A handler that reads `applied` along the causes must not conclude that a retry is safe.
  expect(await outcome).not.toHaveProperty('cause')
  expect(await flags.get('n')).toBe(2)
})

test('a keyed command is applied once through members with and without the option', async () => {
  const { cluster } = await startCluster(undefined)
  const { flags } = (await cluster.connect({ name: 'app' })).machines
  const increment = () => flags.with({ idempotencyKey: 'once' }).increment('n')
  expect(await increment()).toBe(1)
  await cluster.restartNode('node-1', { permissions: { app: { flags: 'write' } } })
  expect(await increment()).toBe(1)
})

test('a lock, and a write with its fence, wait for the rollout of a new machine', async () => {
  const { cluster } = await startCluster({ app: { flags: 'write' } })
  const next = { ...machines, later: locks() }
  const { later, flags } = (await cluster.connect({ name: 'app', machines: next })).machines
  const written = later.request('a', (fence) => flags.with({ fence }).increment('n'))
  await cluster.advance(1000)
  await cluster.restartNode('node-1', {
    machines: next,
    permissions: { app: { flags: 'write', later: 'write' } },
  })
  expect(await written).toBe(1)
})

test('an unlisted client learns why, and uses a member that lists it', async () => {
  const { cluster, logs } = await startCluster({}, 3)
  await expect(cluster.connect({ name: 'app' })).rejects.toMatchObject({
    code: 'ERR_TRANSPORT_HANDSHAKE',
    message: expect.stringMatching(/`permissions` of node node-\d do not list the client app/) as unknown,
  })
  expect(logs.join()).toContain('do not list the client app')

  await cluster.restartNode('node-2', { permissions: { app: { flags: 'read' } } })
  const client = await cluster.connect({ name: 'app' })
  expect(client.member).toBe('node-2')

  // A client that has connected waits for a member, and does not stop for good.
  await cluster.restartNode('node-2', { permissions: {} })
  await cluster.advance(5000)
  expect(client.health()).toBe('connecting')
  await cluster.restartNode('node-3', { permissions: { app: { flags: 'read' } } })
  await client.machines.flags.get('a')
  expect(client.member).toBe('node-3')
})

test('clients may share a name, even with a node, and have a numbered one by default', async () => {
  const { cluster } = await startCluster({ 'node-1': { flags: 'read' }, 'client-3': { locks: 'write' } })
  for (const client of [await cluster.connect({ name: 'node-1' }), await cluster.connect({ name: 'node-1' })])
    await expect(client.machines.flags.set('a', 1)).rejects.toMatchObject({ code })
  const client = (await cluster.connect()).machines
  await client.locks.acquire('a')
  expect((await client.locks.query()).held).toMatchObject([{ member: 'client-3' }])
})

test('a test cluster refuses a table that a member would refuse', async () => {
  await expect(startCluster({ app: { flag: 'read' } })).rejects.toMatchObject({ option: 'permissions.app' })
})
