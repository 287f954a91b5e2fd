import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import Fastify, { LogController } from 'fastify'
import { OptionsError, UsageError } from 'quorate-raft'
import { CommandRejectedError, OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { bank } from './bank.ts'
import { SqliteStateMachine } from './sqlite-state-machine.ts'

const { NAME = 'a', PORT = '3101', DIRECTORY = '.data/sqlite/a', MEMBERS } = process.env

async function main(): Promise<void> {
  mkdirSync(DIRECTORY, { recursive: true })
  const stateMachine = new SqliteStateMachine(join(DIRECTORY, 'bank.db'), bank)
  const logController = new LogController({ disableRequestLogging: true })
  const app = Fastify({ logger: { base: null }, logController, forceCloseConnections: true })
  const node = await openNode({
    name: NAME,
    directory: DIRECTORY,
    members: MEMBERS === undefined ? undefined : (JSON.parse(MEMBERS) as Record<string, string>),
    stateMachine,
    logger: app.log,
    onStopped: () => stateMachine.close(),
    // Fast failover for a demo. Keep the defaults in production.
    heartbeatIntervalMs: 50,
    electionTimeoutMs: 150,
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

await main().catch(exit)

// pm2 and some libraries keep a process running after an unhandled error.
function exit(error: unknown): never {
  console.error(error)
  process.exit(1)
}
