import { randomUUID } from 'node:crypto'
import type { Entry } from 'quorate-raft'
import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, map, table, type MachineNode } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { withInternals } from '../../../src/cluster/api/internals.ts'
import { inNewSession } from '../../cluster/sessions.ts'
import { atFirstLevel } from '../../support/format-level.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { accessOf, running, shortTimeouts, start } from '../cluster.ts'

function release(fee: number, initial = 0) {
  return {
    account: defineMachine({
      state: () => ({ balance: initial }),
      commands: {
        deposit: ({ state }, amount: number) => (state.balance += amount - fee),
        withdraw({ state }, amount: number) {
          if (amount + fee > state.balance) throw new CommandRejectedError('insufficient')
          return (state.balance -= amount + fee)
        },
      },
      queries: { get: ({ state }) => state.balance },
    }),
  }
}

const checksumIntervalMs = 100

function mismatches(cluster: NodeCluster): unknown[] {
  return cluster.ids.flatMap((id) => cluster.host(id).eventsOf('stateMismatch'))
}

function logText(cluster: NodeCluster, id: number): string {
  const { storage } = cluster.host(id)
  const entries = storage.entries(storage.firstIndex(), storage.lastIndex() + 1, Infinity) as readonly Entry[]
  return entries
    .map((entry) => entry.type === 'EntryNormal' && new TextDecoder().decode(entry.data ?? undefined))
    .join()
}

clusterTest('an edited command, rejection or initial value changes no earlier outcome', async (cluster) => {
  const on = await start(cluster, release(1), { checksumIntervalMs })
  for (let i = 0; i < 10; i++) await on(2).account.deposit(11)
  await expect(on(2).account.withdraw(100)).rejects.toMatchObject({ reason: 'insufficient' })
  for (const machines of [release(0, 500), release(1)])
    for (const id of cluster.ids) {
      await cluster.restart(id, running(machines))
      await cluster.sleep(500)
      for (const reader of cluster.ids) expect(await on(reader).account.get()).toBe(100)
    }
  expect(mismatches(cluster)).toEqual([])
})

clusterTest('during a rollout, a command behaves as in the release of the leader', async (cluster) => {
  const on = await start(cluster, release(0))
  await cluster.restart(2, running(release(1)))
  expect(await on(2).account.deposit(10)).toBe(10)
  await cluster.elect(2)
  expect(await on(1).account.deposit(10)).toBe(19)
})

clusterTest('a release adds a field, whose initial value is stored once', async (cluster) => {
  const audited = (first: string) => ({
    account: defineMachine({
      state: () => ({ balance: 0, audit: [first] }),
      commands: {
        deposit({ state }, amount: number) {
          state.audit.push(`+${amount}`)
          return (state.balance += amount)
        },
      },
      queries: { get: ({ state }) => ({ ...state }) },
    }),
  })
  const on = await start(cluster, release(0))
  await on(1).account.deposit(10)
  for (const id of cluster.ids) await cluster.restart(id, running(audited('opened')))
  expect(await on(1).account.get()).toEqual({ balance: 10, audit: ['opened'] })
  await on(1).account.deposit(5)
  await cluster.restart(1, running(audited('edited')))
  expect(await on(1).account.get()).toEqual({ balance: 15, audit: ['opened', '+5'] })
})

clusterTest(
  'a command may use random numbers and clocks, and a retry gets its first result',
  async (cluster) => {
    const tickets = defineMachine({
      state: () => ({ issued: table<number>() }),
      commands: {
        issue({ state }) {
          const id = `${randomUUID()} ${Date.now()}`
          state.issued.set(id, Math.random())
          return id
        },
      },
      queries: { all: ({ state }) => [...state.issued] },
    })
    const on = await start(cluster, { tickets }, { checksumIntervalMs })
    const issue = (id: number) => on(id).tickets.with({ idempotencyKey: 'a' }).issue()
    const ids = await Promise.all([issue(1), issue(1), issue(2), issue(3)])
    const issued = await on(1).tickets.all()
    await cluster.restart(1)
    expect(new Set([...ids, await issue(1)])).toEqual(new Set(issued.map(([id]) => id)))
    expect(issued).toHaveLength(1)
    for (const id of cluster.ids) expect(await on(id).tickets.all()).toEqual(issued)
    await cluster.sleep(500)
    expect(mismatches(cluster)).toEqual([])
    expect(cluster.node(2).metrics().skippedEffects).toBe(0)
  },
)

clusterTest('members keep the data of a machine that their release lacks', async (cluster) => {
  const next = { ...release(0), flags: map<number>() }
  const flags = (id: number) => (cluster.node(id) as unknown as MachineNode<typeof next>).machines.flags
  const on = await start(cluster, release(0), { checksumIntervalMs })
  await cluster.restart(2, running(next))
  const set = () => flags(2).with({ idempotencyKey: 'k' }).set('a', 1)
  await expect(set()).rejects.toMatchObject({ reason: 'unknown-command', applied: 'no' })
  await cluster.elect(2)
  await set()
  // The release is rolled back, and every member continues from a snapshot of the earlier one.
  for (const id of cluster.ids) {
    await cluster.restart(id, running(release(0)))
    await on(id).account.deposit(1)
    await cluster.node(id).snapshot()
  }
  await cluster.restart(3, running(next))
  await on(3).account.deposit(1)
  await cluster.sleep(500)
  expect(await flags(3).get('a')).toBe(1)
  expect(mismatches(cluster)).toEqual([])
})

clusterTest('the leader refuses only the calls of a batch that its release lacks', async (cluster) => {
  const next = { ...release(0), flags: map<number>() }
  await start(cluster, release(0))
  await cluster.restart(2, running(next))
  const { account, flags } = (cluster.node(2) as unknown as MachineNode<typeof next>).machines
  const outcomes = await Promise.allSettled([account.deposit(1), flags.set('a', 1), account.deposit(1)])
  expect(outcomes).toMatchObject([{ value: 1 }, { reason: { reason: 'unknown-command' } }, { value: 2 }])
})

clusterTest('an effect that follows a skipped one is evaluated again', async (cluster) => {
  const on = await start(cluster, release(0), withInternals({ limits: { maxSessions: 1 } }))
  const inSession = await inNewSession(cluster.node(1))
  // The second session evicts the first while the deposit is in flight.
  const outcomes = await Promise.allSettled([
    cluster.node(1).sessions.open(),
    accessOf(cluster, 1).node.propose(['account', 'deposit', 100], {}, inSession),
    on(1).account.withdraw(60),
  ])
  expect(outcomes.slice(1)).toMatchObject([
    { reason: { reason: 'session-expired' } },
    { reason: { reason: 'insufficient' } },
  ])
  expect(await on(2).account.get()).toBe(0)
  expect(cluster.node(2).metrics().skippedEffects).toBe(2)
})

clusterTest(
  'a command does not wait for other entries, even if some are always in flight',
  async (cluster) => {
    const on = await start(cluster, release(0), { checksumIntervalMs: 20 })
    cluster.latencyMs = 30
    for (let i = 0; i < 20; i++) await on(1).account.with({ timeoutMs: 70 }).deposit(1)
  },
)

clusterTest('a command that is too large only with the initial values succeeds soon', async (cluster) => {
  const notes = defineMachine({
    state: () => ({ preface: 'x'.repeat(4000) }),
    commands: { echo: (_context, length: number) => 'x'.repeat(length) },
  })
  await start(cluster, { values: map() }, { maxCommandBytes: 1000 })
  const ids = [1, 2, 3]
  for (const id of ids) cluster.crash(id)
  await Promise.all(ids.map((id) => cluster.start(id, running({ values: map(), notes }))))
  const echo = (id: number): Promise<string> => {
    const { machines } = cluster.node(id) as unknown as MachineNode<{ notes: typeof notes }>
    return machines.notes.with({ priority: 'high' }).echo(4000)
  }

  // The call of the next leader is queued before the command with which that leader stores the values.
  const outcomes = await Promise.allSettled(ids.map(echo))
  expect(outcomes.find(({ status }) => status === 'rejected')).toMatchObject({
    reason: { reason: 'too-large' },
  })
  await cluster.sleep(100)
  for (const id of ids) expect(await echo(id)).toHaveLength(4000)
})

clusterTest('a command whose effect is too large is rejected, and changes nothing', async (cluster) => {
  const rows = defineMachine({
    state: () => ({ rows: table<string>() }),
    commands: {
      fill({ state }, count: number) {
        for (let i = 0; i < count; i++) state.rows.set(String(i), 'é'.repeat(500))
      },
      echo: (_context, length: number) => 'x'.repeat(length),
      fail(_context, length: number) {
        throw new CommandRejectedError('no', { details: 'x'.repeat(length) })
      },
    },
    queries: { size: ({ state }) => state.rows.size },
  })
  const on = await start(cluster, { rows, values: map<string>() }, { maxCommandBytes: 1000 })
  for (const call of [on(2).rows.fill(7), on(2).rows.echo(7000), on(2).rows.fail(7000)])
    await expect(call).rejects.toMatchObject({ code: 'ERR_HANDLER_FAILED', reason: 'too-large' })
  expect(await on(2).rows.size()).toBe(0)
  await on(2).rows.fill(5)
  // The largest command that a map accepts, with the characters that an effect escapes.
  await on(2).values.set('a', '"'.repeat(485))
})

/** Returns a machine whose commands block the leader. */
function slow(cluster: NodeCluster) {
  const block = (ms: number): void => {
    const leaders = cluster.ids.map((id) => cluster.node(id).status()).filter(({ role }) => role === 'leader')
    const id = leaders.sort((a, b) => b.term - a.term)[0]?.id as number
    cluster.host(id).clock.advance(ms)
    if (ms < 1000) return
    // The virtual clock does not delay the messages that the leader sends afterwards.
    cluster.partition(
      [id],
      cluster.ids.filter((other) => other !== id),
    )
    void cluster.sleep(ms).then(() => cluster.network.heal())
  }
  let pauses = 1
  return defineMachine({
    state: () => ({ count: 0 }),
    commands: {
      add({ state }, ms: number) {
        block(ms)
        return ++state.count
      },
      loop({ state }) {
        try {
          for (; ; state.count++) block(10)
        } catch {
          return 'caught'
        }
      },
      addLater: ({ setTimer }, ms: number) => setTimer(String(ms), { afterMs: 100 }),
      addAfterPause({ state }) {
        if (pauses-- > 0) block(600)
        return ++state.count
      },
    },
    queries: { get: ({ state }) => state.count },
    onTimer({ state }, ms) {
      block(Number(ms))
      state.count++
    },
  })
}

for (const caller of [1, 2])
  clusterTest(`a command of node ${caller} that is too slow fails, and changes nothing`, async (cluster) => {
    const on = await start(cluster, { slow: slow(cluster) }, shortTimeouts)
    const { term } = cluster.node(1).status()
    const tooSlow = { code: 'ERR_HANDLER_FAILED', reason: 'too-slow' }
    await expect(on(caller).slow.loop()).rejects.toMatchObject(tooSlow)
    expect(cluster.node(1).status().term).toBe(term)
    // This one deposes each leader that runs it.
    await expect(on(caller).slow.with({ timeoutMs: 60_000 }).add(4000)).rejects.toMatchObject(tooSlow)
    expect(await on(caller).slow.get()).toBe(0)
  })

clusterTest(
  'a timer handler that deposes each leader is postponed, and later timers fire',
  async (cluster) => {
    const on = await start(cluster, { slow: slow(cluster) }, shortTimeouts)
    await on(1).slow.addLater(4000)
    await on(1).slow.addLater(5)
    await cluster.sleep(45_000)
    expect(await on(1).slow.get()).toBe(1)
  },
)

clusterTest('a command succeeds if the leader was paused while it ran', async (cluster) => {
  const on = await start(cluster, { slow: slow(cluster) }, shortTimeouts)
  expect(await on(2).slow.addAfterPause()).toBe(1)
})

clusterTest(
  'a backlog of slow commands delays neither heartbeats nor commands of high priority',
  async (cluster) => {
    const on = await start(cluster, { slow: slow(cluster) }, shortTimeouts)
    const { term } = cluster.node(1).status()
    await Promise.all(cluster.ids.map((id) => on(id).slow.add(0)))
    const calls = Array.from({ length: 300 }, (_, i) =>
      on(1 + (i % 3))
        .slow.with({ timeoutMs: 60_000 })
        .add(30),
    )
    await cluster.sleep(100)
    await on(2).slow.with({ priority: 'high', timeoutMs: 1000 }).add(0)
    expect(new Set(await Promise.all(calls)).size).toBe(300)
    expect([await on(3).slow.get(), cluster.node(1).status().term]).toEqual([304, term])
  },
)

for (const [level, options] of [
  [1, atFirstLevel],
  [2, {}],
] as const)
  clusterTest(`at format level ${level}, no log has an argument of a retry`, async (cluster) => {
    const on = await start(cluster, release(1), options)
    const deposit = (id: number, amount = 987_654_321) =>
      on(id).account.with({ idempotencyKey: 'k' }).deposit(amount)
    expect(await Promise.all([deposit(1), deposit(1)])).toEqual([987_654_320, 987_654_320])
    expect(await deposit(2)).toBe(987_654_320)
    await expect(deposit(2, 987_654_322)).rejects.toMatchObject({ reason: 'idempotency-key-reused' })

    for (const id of cluster.ids) {
      expect(await on(id).account.get()).toBe(987_654_320)
      expect(logText(cluster, id)).toContain('987654320')
      expect(logText(cluster, id)).not.toMatch(/98765432[12]/)
      expect(cluster.node(id).status().formatLevel).toBe(level)
      expect(cluster.node(id).metrics().skippedEffects).toBe(0)
    }
    // A replay must skip the retries too.
    await cluster.restart(3)
    expect(await deposit(3)).toBe(987_654_320)
    expect(await on(3).account.deposit(2)).toBe(987_654_321)
  })

clusterTest('the log has no argument of a retry in a client session', async (cluster) => {
  await start(cluster, release(1))
  const inSession = await inNewSession(cluster.node(1))
  for (const id of cluster.ids) {
    const outcome = await accessOf(cluster, id).node.propose(
      ['account', 'deposit', 987_654_321],
      {},
      inSession,
    )
    expect(outcome).toMatchObject({ result: 987_654_320 })
    expect(logText(cluster, id)).not.toContain('987654321')
    expect(cluster.node(id).metrics().skippedEffects).toBe(0)
  }
})

clusterTest('a retry runs with its arguments if the attempt in flight before it fails', async (cluster) => {
  let runs = 0
  const echo = defineMachine({
    state: () => ({}),
    commands: {
      say(_, text: string) {
        if (++runs === 1) throw new Error('A transient bug')
        return text
      },
    },
  })
  const on = await start(cluster, { echo })
  const say = () => on(1).echo.with({ idempotencyKey: 'k' }).say('hello')
  expect(await Promise.allSettled([say(), say()])).toMatchObject([{ status: 'rejected' }, { value: 'hello' }])
  expect(runs).toBe(2)
})
