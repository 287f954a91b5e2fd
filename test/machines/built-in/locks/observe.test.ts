import { type Leader, locks, type LocksClient } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { start as startMembers, take } from '../../cluster.ts'

function join(client: LocksClient, value?: unknown) {
  const controller = new AbortController()
  const tokens: number[] = []
  const election = client.election('leader', { value, signal: controller.signal })
  election.run(({ token }) => tokens.push(token)).catch(() => {})
  return { tokens, resign: () => controller.abort() }
}

async function collect(stream: AsyncIterable<Leader | null>, items: unknown[]): Promise<void> {
  for await (const leader of stream) items.push(leader)
}

callerTest('`observe` streams the present leader, and then each change', async (cluster, start) => {
  const [observer, a, b] = await start({ locks: locks() })
  const items: unknown[] = []
  const ended = collect(observer.machines.locks.election('leader').observe(), items)
  await cluster.sleep(200)
  const value = { address: 'a:80', since: new Date(1) }
  const first = join(a.machines.locks, value)
  value.address = 'changed after the call'
  await cluster.sleep(200)
  const second = join(b.machines.locks)
  await cluster.sleep(200)

  const leader = { member: a.name, token: first.tokens[0], value: { address: 'a:80', since: new Date(1) } }
  expect(await take(b.machines.locks.election('leader').observe(), 1)).toEqual([leader])
  const { held, pending } = await observer.machines.locks.query('leader')
  expect(held).toMatchObject([leader])
  expect(pending.map((request) => 'value' in request)).toEqual([false])

  first.resign()
  await cluster.sleep(200)
  b.crash()
  await cluster.sleep(15_000)
  expect(items).toEqual([null, leader, null, { member: b.name, token: second.tokens[0] }, null])
  await Promise.all([observer.stop(), ended])
})

callerTest('an observer that was cut off receives the changes that it has missed', async (cluster, start) => {
  const [observer, a] = await start({ locks: locks() })
  join(a.machines.locks, 'first')
  await cluster.sleep(200)
  join(a.machines.locks, 'second')
  const stream = observer.machines.locks.election('leader').observe()
  expect(await take(stream, 1)).toMatchObject([{ value: 'first' }])

  observer.isolate()
  await cluster.sleep(4000)
  await a.machines.locks.forceRelease('leader')
  await cluster.sleep(4000)
  observer.heal()
  expect(await take(stream, 2)).toMatchObject([null, { value: 'second' }])
})

clusterTest('other names and plain requests are not leaders', async (cluster) => {
  const on = await startMembers(cluster, { locks: locks() })
  const items: unknown[] = []
  const [own, shared] = [new AbortController(), new AbortController()]
  const election = on(2).locks.election('lead', { signal: shared.signal })
  await on(1).locks.request('lead', async () => {
    void collect(election.observe({ signal: own.signal }), items).then(() => items.push('own signal'))
    void collect(election.observe(), []).then(() => items.push('signal of the election'))
    await cluster.sleep(100)
  })
  join(on(3).locks, 'of another election')

  for (const controller of [own, shared]) {
    await cluster.sleep(100)
    controller.abort()
  }
  await cluster.sleep(100)
  expect(items).toEqual([null, 'own signal', 'signal of the election'])
})

clusterTest('a value must be small and plain', async (cluster) => {
  const on = await startMembers(cluster, { locks: locks() })
  const deep: unknown = JSON.parse('['.repeat(127) + ']'.repeat(127))
  const unstorable = [{ port: NaN }, new Date(NaN), deep]
  for (const value of ['x'.repeat(1023), () => {}, new URL('http://a/'), ...unstorable])
    expect(() => on(1).locks.election('leader', { value })).toThrow(/value.*plain data of at most 1024 bytes/)
  const election = on(1).locks.election('leader', { value: 'x'.repeat(1000) })
  expect(() => election.observe({ prefix: '' } as never)).toThrow(/prefix/)
})
