import { map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { callerTest } from '../callers.ts'

const machines = { values: map<string>({ history: { maxBytes: 2000 } }) }
const keyOf = async (stream: AsyncIterator<{ event: { key: string } }, unknown>) =>
  ((await stream.next()).value as { event: { key: string } }).event.key

callerTest('the position of a quiet stream stays in the history', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  const stream = caller.machines.values.watch({ prefix: 'quiet/' })
  await values.set('quiet/a', '')
  const { position } = (await stream.next()).value as { position: string }
  for (let i = 0; i < 20; i++) await values.set('noisy', '')
  await cluster.sleep(600)
  await stream.return?.()

  // The position of an ended stream does not pass later events.
  await values.set('quiet/b', '')
  await cluster.sleep(600)
  expect(await keyOf(values.watch({ prefix: 'quiet/', after: stream.position }))).toBe('quiet/b')
  await expect(values.watch({ after: position }).next()).rejects.toMatchObject({ reason: 'expired' })
})

callerTest('the position never passes an event that the stream has not yielded', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  const { position: after } = await values.list()
  const stream = caller.machines.values.watch({ prefix: 'a', after })
  expect(stream.position).toBe(after)
  await values.update(['a1', 'b', 'a2', 'a3', 'c'].map((key) => ({ key, value: '' })))
  await cluster.sleep(600)

  for (const key of ['a1', 'a2', 'a3']) {
    expect(await keyOf(values.watch({ prefix: 'a', after: stream.position }))).toBe(key)
    expect(await keyOf(stream)).toBe(key)
  }
  expect(stream.position).toBe((await values.list()).position)
})

callerTest('a stream without `after` has a position before its first event', async (cluster, start) => {
  const [caller, other] = await start(machines)
  const { values } = other.machines
  await values.set('old', '')
  await cluster.sleep(3000)
  const stream = caller.machines.values.watch()
  await cluster.sleep(600)
  await values.set('new', '')
  await cluster.sleep(600)
  expect(await keyOf(values.watch({ after: stream.position ?? 'none' }))).toBe('new')
})

callerTest('the position of a stream that has fallen behind is expired', async (cluster, start) => {
  const { values } = (await start(machines))[0].machines
  await values.set('a', '')
  const stream = values.watch({ after: (await values.list()).position })
  // The values also exceed what a client buffers for a watcher.
  for (let i = 0; i < 6; i++) await values.set('a', 'x'.repeat(300_000))
  await cluster.sleep(600)
  const expired = { reason: 'expired' }
  await expect(async () => {
    for await (const _ of stream) await cluster.sleep(600)
  }).rejects.toMatchObject(expired)
  await expect(values.watch({ after: stream.position }).next()).rejects.toMatchObject(expired)
})
