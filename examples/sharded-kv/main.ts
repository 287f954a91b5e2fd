import { setTimeout } from 'node:timers/promises'
import Fastify, { LogController } from 'fastify'
import { type Consistency, OptionsError, OutcomeUnknownError, RefusedError, UsageError } from 'quorate'
import { GroupError } from 'quorate/host'
import { map } from 'quorate/machines'
import { openHost } from 'quorate/node'
import { shardOf, shards } from './shard.ts'

const {
  NAME = 'a',
  PORT = '3301',
  DIRECTORY = '.data/sharded-kv/a',
  MEMBERS,
  LISTEN,
  URLS,
  OPTIONS,
} = process.env
const members = JSON.parse(MEMBERS ?? `{"${NAME}":"127.0.0.1:3311"}`) as Record<string, string>
const urls = JSON.parse(URLS ?? '{}') as Record<string, string>

const logController = new LogController({ disableRequestLogging: true })
const app = Fastify({ logger: { base: null }, logController })
const host = await openHost({
  name: NAME,
  directory: DIRECTORY,
  members,
  listen: LISTEN,
  // Nothing watches the shards, so they need no history.
  machines: { values: map<string>({ history: { maxEvents: 1 } }) },
  logger: app.log,
  ...(JSON.parse(OPTIONS ?? '{}') as object),
})

app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))

type KeyRoute = { Params: { key: string }; Querystring: { consistency?: Consistency }; Body: string }
app.get<KeyRoute>('/kv/:key', async ({ params: { key }, query: { consistency } }, reply) => {
  const { values } = (await host.group(shardOf(key))).machines
  return (await values.with({ consistency }).get(key)) ?? reply.code(404).send({ reason: 'not-found' })
})

const text = { schema: { body: { type: 'string' } } }
app.put<KeyRoute>('/kv/:key', text, async ({ params: { key }, headers, body: value }, reply) => {
  const { 'if-value': ifValue, 'if-none-match': ifNoneMatch } = headers
  const ifMissing = ifNoneMatch === '*' ? { expected: undefined } : {}
  const condition =
    typeof ifValue === 'string' ? { expected: Buffer.from(ifValue, 'base64').toString() } : ifMissing
  const { values } = (await host.group(shardOf(key))).machines
  const isWritten = await values.update([{ key, value, ...condition }])
  return reply.code(isWritten ? 200 : 412).send()
})

app.get('/status', () => ({ pid: process.pid, health: host.health(), ...host.metrics() }))
app.get('/shards', () => host.groups())
app.put<{ Params: { shard: string }; Body: string[] }>('/shards/:shard/hosts', ({ params, body }) =>
  host.setReplicas(params.shard, body, { timeoutMs: 60_000 }),
)
app.post('/balance-leaders', () => host.balanceLeaders())

// After 307 and 503, the request had no effect. After 504, a write may still be applied.
app.setErrorHandler((error, request, reply) => {
  const respond = (status: number, reason: string, { message }: Error) =>
    reply.code(status).send({ reason, message })
  if (error instanceof GroupError) {
    const targets = error.hosts.flatMap((name) => urls[name] ?? []) // The other hosts with a replica.
    const target = targets[Math.floor(Math.random() * targets.length)]
    if (target !== undefined) return reply.redirect(target + request.url, 307)
    return respond(error.reason === 'unknown-host' ? 400 : 503, error.reason, error)
  }
  if (error instanceof RefusedError) return respond(503, error.reason, error)
  if (error instanceof OutcomeUnknownError) return respond(504, 'outcome-unknown', error)
  if (error instanceof UsageError || error instanceof OptionsError)
    return respond(400, 'invalid-request', error)
  throw error
})

await app.listen({ port: Number(PORT), host: '127.0.0.1' })
// `stop` drains the host first, so that its shards do not wait for an election.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void host.stop())

// Every host can do this at every start, because `ifNotExists` leaves an existing shard where it is.
const initialMembers = Object.keys(members).sort()
const createShard = (shard: string, i: number) => {
  const hosts = new Set([0, 1, 2].flatMap((n) => initialMembers[(i + n) % initialMembers.length] ?? []))
  return host.createGroup(shard, { hosts: [...hosts], ifNotExists: true })
}
while (host.groups().length < shards.length && host.health() !== 'stopped')
  await Promise.all(shards.map(createShard)).catch((err: unknown) => {
    app.log.warn({ err }, 'cannot create the shards yet; retrying')
    return setTimeout(1000)
  })

await host.stopped // Rejects after a fatal error, which ends the process.
await app.close()
