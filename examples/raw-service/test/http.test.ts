import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createHttpServer } from '../http.ts'
import type { Replica } from '../replica.ts'

test.each([
  ['POST', { origin: 'https://example.com', 'content-type': 'text/plain' }, 403],
  ['POST', { origin: 'null' }, 403],
  ['GET', { host: 'example.com:8201' }, 403],
  ['GET', { host: '127.0.0.1.example.com' }, 403],
  ['POST', {}, 200],
  ['GET', { host: 'localhost:8201' }, 200],
  ['GET', { host: '[::1]:8201' }, 200],
])('answers %s with the headers %j with %i', async (method, headers, status) => {
  const operation = vi.fn(() => Promise.resolve('value'))
  const server = createHttpServer({ get: operation, set: operation } as unknown as Replica)
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')

  const { port } = server.address() as AddressInfo
  const sent = request(`http://127.0.0.1:${port}/keys/color`, { method, headers, agent: false }).end()
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  expect(response.resume().statusCode).toBe(status)
  expect(operation).toHaveBeenCalledTimes(status === 200 ? 1 : 0)
})
