import type { FastifyInstance } from 'fastify'
import { type Faults, maxDelayMs } from '../../api.ts'
import { HttpError } from '../errors.ts'
import type { FaultInjector } from '../faults/injector.ts'
import { strictObject } from './schemas.ts'

const body = strictObject({
  failed: { type: 'boolean' },
  paused: { type: 'boolean' },
  delayMs: { type: 'integer', minimum: 0, maximum: maxDelayMs },
})

/** The routes with which the dashboard observes and controls a node. */
const dashboardRoutes = new Set(['/faults', '/events', '/overview'])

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

  app.get('/faults', () => injector.faults)

  app.patch<{ Body: Partial<Faults> }>('/faults', { schema: { body } }, (request) => {
    injector.update(request.body)
    return injector.faults
  })
}
