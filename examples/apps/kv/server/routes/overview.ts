import type { FastifyPluginCallback } from 'fastify'
import { maxKeyBytes, type Overview } from '../../api.ts'
import { listMembers, localRead, type Service } from '../service.ts'
import { strictObject } from './schemas.ts'

const pageKeys = 10
/** A multiple of 3, so that the preview ends with a whole group of base64. */
const previewBytes = 300

const keySchema = { type: 'string', maxLength: maxKeyBytes }
const schema = { querystring: strictObject({ prefix: keySchema, after: keySchema }) }

/**
 * Registers `/overview`, from which the dashboard shows this node's store. Unlike a page of `/kv`, its
 * response is small whatever the values, and it does not count as a client request in the metrics.
 */
export const overviewRoutes: FastifyPluginCallback<{ service: Service }> = (app, { service }, done) => {
  const { node } = service
  const store = node.machines.store.with(localRead)

  app.get<{ Querystring: { prefix?: string; after?: string } }>(
    '/overview',
    { schema },
    async ({ query: { prefix = '', after = '' } }): Promise<Overview> => {
      const { applied } = node.status()
      const [{ keys }, { entries, more }, members] = await Promise.all([
        store.size(),
        store.list({ prefix, after, limit: pageKeys, maxBytes: Infinity }),
        listMembers(service),
      ])
      const items = entries.map(([key, { base64, version }]) => ({
        key,
        version,
        length: Buffer.byteLength(base64, 'base64'),
        base64: base64.slice(0, (previewBytes / 3) * 4),
      }))
      return { applied, keys, items, more, members }
    },
  )

  done()
}
