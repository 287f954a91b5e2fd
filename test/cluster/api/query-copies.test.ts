import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test } from 'vitest'

async function start(query: (query: unknown, jobs: string[]) => unknown, copyQueries?: boolean) {
  const stateMachine = () => {
    const jobs = ['first', 'second']
    return {
      copyQueries,
      apply: (job: string) => jobs.push(job),
      query: (argument: unknown) => query(argument, jobs),
      snapshot: () => new Uint8Array(),
      restore() {},
    }
  }
  const cluster = await startTestCluster({ seed: 1, size: 1, stateMachine })
  onTestFinished(() => cluster.stop())
  return cluster.leader()
}

test.for(['synchronous', 'asynchronous'])('the result of a %s query is a copy', async (kind) => {
  const node = await start((_, jobs) => (kind === 'synchronous' ? jobs : Promise.resolve(jobs)))
  const earlier = (await node.read(null)) as string[]
  earlier.pop()
  await node.propose('third')

  expect(earlier).toEqual(['first'])
  expect(await node.read(null)).toEqual(['first', 'second', 'third'])
})

test('a query is copied at the call', async () => {
  const node = await start((query) => query)
  const query = { account: 'ann' }
  const read = node.read(query)
  query.account = 'eve'
  expect(await read).toEqual({ account: 'ann' })
})

test('refuses a query or a result that cannot be copied, and keeps running', async () => {
  const node = await start(() => new URL('file:///secret'))
  const refusal = (subject: string) => ({
    code: 'ERR_INVALID_ARGUMENT',
    message: expect.stringMatching(
      new RegExp(`the ${subject} cannot be copied.*\\. .*copyQueries`),
    ) as string,
  })
  await expect(node.read(() => {})).rejects.toMatchObject(refusal('query'))
  await expect(node.read(null)).rejects.toMatchObject(refusal('result'))
  expect((await node.propose('third')).result).toBe(3)
})

test('`copyQueries: false` passes both through', async () => {
  const node = await start((query) => query, false)
  const stream = new ReadableStream()
  expect(await node.read(stream)).toBe(stream)
})
