import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import Fastify, { LogController } from 'fastify'
import { OptionsError, UsageError } from 'quorate-raft'
import { CommandRejectedError, OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { bank } from './bank.ts'
import { SqliteStateMachine } from './sqlite-state-machine.ts'

const { NAME = 'a', PORT = '3101', DIRECTORY = '.data/sqlite/a', MEMBERS } = process.env

async function main(): Promise<void> {
  if (!MEMBERS) throw new Error('Set MEMBERS. Without it, each process would form a cluster of its own')
  mkdirSync(DIRECTORY, { recursive: true, mode: 0o700 })
  const stateMachine = new SqliteStateMachine(join(DIRECTORY, 'bank.db'), bank)
  const logController = new LogController({ disableRequestLogging: true })
  const app = Fastify({ logger: { base: null }, logController, forceCloseConnections: true })
  const node = await openNode({
    name: NAME,
    directory: DIRECTORY,
    members: JSON.parse(MEMBERS) as Record<string, string>,
    stateMachine,
    logger: app.log,
    onStopped: () => stateMachine.close(),
    // Fast failover for a demo. Keep the defaults in production.
    heartbeatIntervalMs: 50,
    electionTimeoutMs: 150,
  })

  // Any web page can make a browser post to a loopback address.
  app.addHook('onRequest', ({ headers }, reply, done) => {
    if (headers.origin === undefined) done()
    else reply.code(403).send({ reason: 'forbidden', message: 'Requests from web pages are not allowed' })
  })
  // JSON.parse rounds an integer above 2^53, so such integers are strings in both directions.
  app.setReplySerializer((payload) =>
    JSON.stringify(payload, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value)),
  )
  app.addHook('preHandler', ({ body }, reply, done) => {
    const isRounded = (value: unknown) =>
      typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER
    if (!Object.values(body ?? {}).some(isRounded)) done()
    else reply.code(400).send({ reason: 'invalid-request', message: 'Send a number above 2^53 as a string' })
  })

  type Params = Record<string, unknown>
  for (const name of Object.keys(bank.commands)) {
    app.post<{ Body: Params; Headers: { 'idempotency-key'?: string } }>(`/commands/${name}`, (request) => {
      const idempotencyKey = request.headers['idempotency-key']
      return node.propose({ name, params: request.body }, { idempotencyKey }).then(({ result }) => result)
    })
  }
  for (const name of Object.keys(bank.queries)) {
    app.get<{ Querystring: Params }>(`/queries/${name}`, ({ query }) =>
      node.read({ name, params: { ...query } }),
    )
  }
  app.get('/health/ready', (_, reply) =>
    reply.code(node.health() === 'ready' ? 200 : 503).send({ health: node.health() }),
  )

  app.setErrorHandler((error, _, reply) => {
    const respond = (status: number, reason: string, { message }: Error) =>
      reply.code(status).send({ reason, message })
    if (error instanceof CommandRejectedError) return respond(409, error.reason, error)
    if (error instanceof RefusedError)
      return respond(error.reason === 'idempotency-key-reused' ? 422 : 503, error.reason, error)
    if (error instanceof Database.SqliteError && error.code === 'SQLITE_READONLY_DBMOVED')
      return respond(503, 'database-lost', error)
    if (error instanceof OutcomeUnknownError) return respond(504, 'outcome-unknown', error)
    if (error instanceof UsageError || error instanceof OptionsError)
      return respond(400, 'invalid-request', error)
    throw error
  })

  await app.listen({ port: Number(PORT), host: '127.0.0.1' })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node.stop())
  await node.stopped // Rejects after a fatal error.
  await app.close()
}

await main()
