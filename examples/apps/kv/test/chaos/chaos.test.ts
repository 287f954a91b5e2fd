import type { AddressInfo } from 'node:net'
import { fastify } from 'fastify'
import { seededRandom } from 'quorate-raft'
import { expect, onTestFinished, test } from 'vitest'
import { checkLinearizability } from '../../../../../tools/chaos/linearizability/index.ts'
import { passed } from './run.ts'
import { Workload } from './workload.ts'

/** Runs the workload against an in-memory store that acknowledges every Nth write without applying it. */
async function checkStore(dropEvery: number): Promise<string> {
  const values = new Map<string, string>()
  let writes = 0
  const app = fastify()
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))
  app.all<{ Params: { key: string }; Body: string }>(
    '/kv/:key',
    ({ method, params, headers, body }, reply) => {
      const value = values.get(params.key)
      if (method === 'GET') return reply.code(value === undefined ? 404 : 200).send(value)
      if ('if-none-match' in headers && value !== undefined) return reply.code(412).send()
      if ('if-value' in headers && value !== atob(String(headers['if-value']))) return reply.code(412).send()
      if (++writes % dropEvery !== 0) values.set(params.key, body)
      return reply.send()
    },
  )
  await app.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => app.close())

  const { port } = app.server.address() as AddressInfo
  const workload = new Workload([{ host: '127.0.0.1', port }], { keys: 4 }, seededRandom(1))
  // With more clients, a concurrent write could explain almost every lost one.
  await workload.run(2, () => workload.counts.acknowledged >= 500)
  workload.close()
  return checkLinearizability(workload.recorder.operations()).verdict
}

test('records a linearizable history for a correct store', async () => {
  expect(await checkStore(Infinity)).toBe('linearizable')
})

test('detects a store that loses one write in twenty', async () => {
  expect(await checkStore(20)).toBe('violated')
})

test.each([
  { writes: 299 },
  { writes: 0, seconds: 0 },
  { verdict: 'unknown' as const },
  { recoveryError: 'some keys cannot be read' },
  { unexpectedExits: ['node n1 exited'] },
])('fails a run with %j', (change) => {
  const report = {
    seconds: 60,
    writes: 300,
    verdict: 'linearizable',
    recoveryError: null,
    unexpectedExits: [],
  } as const
  expect([passed(report), passed({ ...report, ...change })]).toEqual([true, false])
})
