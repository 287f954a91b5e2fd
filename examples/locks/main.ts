import { once } from 'node:events'
import Fastify, { LogController } from 'fastify'
import { LockLostError, locks } from 'quorate/machines'
import { openNode } from 'quorate/node'

const { NAME = 'a', PORT = '3201', DIRECTORY = '.data/locks/a', MEMBERS = '{}' } = process.env

const logController = new LogController({ disableRequestLogging: true })
const app = Fastify({ logger: { base: null }, logController, forceCloseConnections: true })
const node = await openNode({
  name: NAME,
  directory: DIRECTORY,
  members: JSON.parse(MEMBERS) as Record<string, string>,
  machines: { locks: locks() },
  logger: app.log,
  // Fast failover for a demo. Keep the defaults in production.
  heartbeatIntervalMs: 50,
  electionTimeoutMs: 150,
})

// The client holds the lock for as long as the response is open. The member renews the lease, and ends the response if it cannot.
app.post<{ Params: { name: string } }>('/locks/:name', async ({ params: { name } }, reply) => {
  const closed = new AbortController()
  reply.raw.on('close', () => closed.abort())
  try {
    await node.machines.locks.request(
      name,
      { signal: closed.signal, ttlMs: 3000 },
      async ({ token, signal }) => {
        reply.hijack().raw.write(`${JSON.stringify({ token })}\n`)
        const ended = AbortSignal.any([signal, closed.signal])
        if (!ended.aborted) await once(ended, 'abort')
        reply.raw.end()
      },
    )
  } catch (error) {
    if (error instanceof LockLostError) app.log.warn(error.message)
    else if (!closed.signal.aborted) await reply.code(503).send(error)
  }
})
app.get('/locks', () => node.machines.locks.query())

// Liveness ignores the quorum, because restarting this process would not restore it.
app.get('/health/live', () => 'ok')
app.get('/health/ready', (_, reply) => {
  const health = node.health()
  return reply.code(health === 'ready' ? 200 : 503).send({ health })
})

await app.listen({ port: Number(PORT), host: '127.0.0.1' })
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node.stop())
await node.stopped // Rejects after a fatal error, which ends the process.
await app.close()
