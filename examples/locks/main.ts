import { setInterval } from 'node:timers/promises'
import Fastify, { LogController } from 'fastify'
import { CommandRejectedError, OutcomeUnknownError, RefusedError } from 'quorate'
import { openNode } from 'quorate/node'
import { type Command, LockTable, type Rejection } from './lock-table.ts'

const { NAME = 'a', PORT = '3201', DIRECTORY = '.data/locks/a', MEMBERS } = process.env

const logController = new LogController({ disableRequestLogging: true })
const app = Fastify({ logger: { base: null }, logController })
const node = await openNode({
  name: NAME,
  directory: DIRECTORY,
  members: MEMBERS === undefined ? undefined : (JSON.parse(MEMBERS) as Record<string, string>),
  stateMachine: new LockTable(),
  logger: app.log,
  // Fast failover for a demo. Keep the defaults in production.
  heartbeatIntervalMs: 50,
  electionTimeoutMs: 150,
})

// The leader alone deletes expired locks. A deposed leader can do no harm, because `expire` uses the replicated time.
node.whileLeader(async ({ signal, term }) => {
  app.log.info({ term }, 'started the expiry job')
  for await (const _ of setInterval(250, null, { signal })) {
    const due = await node.read({ expiredBy: node.time().elapsed }, { consistency: 'local', signal })
    if (due.length === 0) continue
    const { result } = await node.propose({ type: 'expire' }, { signal })
    for (const lock of result) app.log.info({ lock, term }, 'a lock expired')
  }
})

// Requests are validated before they enter the log.
const owner = { type: 'string', minLength: 1, maxLength: 256 }
const token = { type: 'integer' }
const ttlMs = { type: 'integer', minimum: 1, maximum: 3_600_000 }
const bodies = { acquire: { owner, ttlMs }, renew: { token, ttlMs }, release: { token } }
for (const [type, properties] of Object.entries(bodies)) {
  const body = { type: 'object', properties, required: Object.keys(properties), additionalProperties: false }
  app.post<{ Params: { name: string }; Body: Record<string, unknown> }>(
    `/locks/:name/${type}`,
    { schema: { body } },
    async (request) => {
      const { result } = await node.propose({ ...request.body, type, name: request.params.name } as Command)
      return result[0]
    },
  )
}

app.get<{ Params: { name: string } }>('/locks/:name', async ({ params: { name } }, reply) => {
  const [lock] = await node.read({ name })
  return lock ?? reply.code(404).send({ reason: 'not-held', message: `Lock ${name} is not held` })
})

// Liveness ignores the quorum, because restarting this process would not restore it.
app.get('/health/live', () => 'ok')
app.get('/health/ready', (_, reply) => {
  const health = node.health()
  const leader = node.members().find(({ id }) => id === node.leader)?.name ?? null
  return reply.code(health === 'ready' ? 200 : 503).send({ health, leader })
})

app.setErrorHandler((error, _, reply) => {
  if (error instanceof CommandRejectedError) {
    const { reason, message, details } = error as Rejection
    return reply.code(409).send({ reason, message, ...details })
  }
  if (error instanceof RefusedError)
    return reply.code(503).send({ reason: error.reason, message: error.message })
  if (error instanceof OutcomeUnknownError)
    return reply.code(504).send({ reason: 'outcome-unknown', message: error.message })
  throw error
})

await app.listen({ port: Number(PORT), host: '127.0.0.1' })
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node.stop())
await node.stopped // Rejects after a fatal error, which ends the process.
await app.close()
