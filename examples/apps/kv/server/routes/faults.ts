import type { FastifyInstance } from 'fastify'
import { type Faults, maxDelayMs } from '../../api.ts'
import { HttpError, unknownOutcomeFix } from '../errors.ts'
import type { FaultInjector } from '../faults/injector.ts'
import { parseTimeout, strictObject, type TimeoutQuery } from './schemas.ts'

const body = strictObject({
  failed: { type: 'boolean' },
  paused: { type: 'boolean' },
  delayMs: { type: 'integer', minimum: 0, maximum: maxDelayMs },
})

/** The routes with which the dashboard observes and controls a node. */
const dashboardRoutes = new Set(['/faults', '/events', '/overview'])

/** The default of the node's `timeoutMs`. */
const defaultTimeoutMs = 10_000

/** Registers `/faults`. While the node is failed or paused, only the dashboard's routes work. */
export function addFaultRoutes(app: FastifyInstance, injector: FaultInjector): void {
  app.addHook('onRequest', ({ routeOptions: { url } }, _reply, done) => {
    const fault = (['failed', 'paused'] as const).find((name) => injector.faults[name])
    if (fault === undefined || dashboardRoutes.has(url ?? '')) return done()
    throw new HttpError(503, 'ERR_FAULT_INJECTED', `This node is ${fault} by fault injection`, {
      fix: `Send PATCH /faults with {"${fault}": false}`,
      applied: 'no',
    })
  })

  // The timeouts of the node run on its clock. Once that has stopped, only this hook can keep the deadline.
  app.addHook<{ Querystring: TimeoutQuery }>(
    'preHandler',
    ({ routeOptions: { url }, method, query }, reply, done) => {
      if (url?.startsWith('/kv') !== true) return done()
      const { pausedMs } = injector.clock
      const timer = setTimeout(
        () => {
          if (injector.clock.pausedMs > pausedMs && !reply.sent) reply.send(interruptedError(method))
        },
        parseTimeout(query) ?? defaultTimeoutMs,
      )
      reply.raw.once('close', () => clearTimeout(timer))
      done()
    },
  )

  app.get('/faults', () => injector.faults)

  app.patch<{ Body: Partial<Faults> }>('/faults', { schema: { body } }, (request) => {
    injector.update(request.body)
    return injector.faults
  })
}

function interruptedError(method: string): HttpError {
  const message = 'The request timed out, because fault injection has stopped this node'
  if (method === 'GET' || method === 'HEAD')
    return new HttpError(503, 'ERR_FAULT_INJECTED', message, { applied: 'no' })
  return new HttpError(504, 'ERR_FAULT_INJECTED', message, { fix: unknownOutcomeFix, applied: 'unknown' })
}
