import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test } from 'vitest'
import { queue } from './queue.ts'

async function start(maxDataBytes?: number) {
  const cluster = await startTestCluster({ seed: 1, machines: { queue }, maxDataBytes })
  onTestFinished(() => cluster.stop())
  const client = await cluster.connect()
  return { cluster, jobs: client.machines.queue }
}

test('gives each job to one worker, oldest first', async () => {
  const { cluster, jobs } = await start()
  const ids = [await jobs.add('first'), await jobs.add('second')]
  const claims = [await jobs.claim(), await jobs.claim(), await jobs.claim()]
  expect(claims.map((job) => job?.payload)).toEqual(['first', 'second', undefined])
  for (const id of ids) await jobs.complete(id, 1)
  await cluster.advance(60_000)
  expect(await jobs.claim()).toBeNull()
})

test('gives a job to another worker once its lease expires, also after a leader change', async () => {
  const { cluster, jobs } = await start()
  const id = await jobs.add('email')
  await jobs.claim()
  await cluster.stopNode((await cluster.leader()).name)
  await cluster.advance(29_000)
  expect(await jobs.claim()).toBeNull()
  await cluster.advance(5000)
  expect(await jobs.claim()).toMatchObject({ id, attempt: 2 })
  await expect(jobs.complete(id, 1)).rejects.toMatchObject({ reason: 'lease-expired' })
  await jobs.complete(id, 2)
})

test('doubles the delay after each failure, and keeps a dead letter after the fifth', async () => {
  const { cluster, jobs } = await start()
  const id = await jobs.add('email')
  for (const [failures, delayMs] of [1000, 2000, 4000, 8000, 60_000].entries()) {
    expect(await jobs.claim()).toMatchObject({ id, attempt: failures + 1 })
    await jobs.fail(id, failures + 1, 'no such mailbox')
    await cluster.advance(delayMs - 200)
    expect(await jobs.claim()).toBeNull()
    await cluster.advance(500)
  }
  expect(await jobs.deadLetters()).toEqual([{ id, payload: 'email', attempt: 5, error: 'no such mailbox' }])
  await jobs.deleteDeadLetter(id)
  expect(await jobs.deadLetters()).toEqual([])
})

test('drains after it has filled the quota', async () => {
  const { jobs } = await start(10_000)
  const added = await Promise.allSettled(Array.from({ length: 100 }, () => jobs.add('')))
  expect(added.at(-1)).toMatchObject({ reason: { reason: 'quota-exceeded' } })

  for (let job = await jobs.claim(); job !== null; job = await jobs.claim())
    await jobs.complete(job.id, job.attempt)
  await jobs.add('x'.repeat(8000))
})
