import type { FastifyInstance } from 'fastify'

/** Registers `/`, which lists itself and all routes that are registered after it. */
export function addRouteList(app: FastifyInstance): void {
  const routes: string[] = []
  app.addHook('onRoute', ({ method, url }) => {
    // Fastify adds a HEAD route for each GET route.
    if (method !== 'HEAD') routes.push(`${String(method)} ${url.replace('*', 'KEY')}`)
  })

  app.get('/', () => ({ routes }))
}
