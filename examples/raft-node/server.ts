/**
 * Serves the seats over HTTP, as one of three members. `toResponse` turns each kind of failed write into a
 * status.
 *
 * An unhandled error ends the program. A host such as pm2 only logs such an error, so exit explicitly there.
 */

import { createServer, type IncomingMessage } from 'node:http'
import { OptionsError } from 'quorate-raft'
import { CommandRejectedError, OutcomeUnknownError, RefusedError } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { type Command, Seats } from './seats.ts'

const n = Number(process.argv[2])
const node = await openNode({
  name: `seats-${n}`,
  directory: `data/seats-${n}`,
  listen: `127.0.0.1:${7100 + n}`,
  members: {
    'seats-0': '127.0.0.1:7100',
    'seats-1': '127.0.0.1:7101',
    'seats-2': '127.0.0.1:7102',
  },
  stateMachine: new Seats(),
})

async function handle({ method, url = '', headers }: IncomingMessage): Promise<[number, unknown]> {
  if (url === '/health') return [node.health() === 'ready' ? 200 : 503, node.health()]
  const [, seat = '', type, customer] = url.split('/')
  if (method === 'GET') return [200, await node.read(seat)]
  // Validate requests here: a command in the log reaches every node.
  if ((type !== 'hold' && type !== 'buy') || !customer) return [400, 'use POST /SEAT/hold|buy/CUSTOMER']
  const command: Command =
    type === 'hold' ? { type, seat, customer, ttlMs: 60_000 } : { type, seat, customer }
  const { result } = await node.propose(command, {
    idempotencyKey: headers['idempotency-key']?.toString(),
  })
  return [200, result]
}

function toResponse(error: unknown): [number, unknown] {
  if (error instanceof CommandRejectedError) return [409, error.reason]
  if (error instanceof OptionsError) return [400, error.message] // An invalid idempotency key.
  if (error instanceof RefusedError && error.reason === 'overloaded') return [429, error.reason]
  if (error instanceof RefusedError)
    return [error.reason === 'idempotency-key-reused' ? 422 : 503, error.reason]
  if (error instanceof OutcomeUnknownError) return [504, 'retry with the same idempotency key']
  return [500, String(error)]
}

const server = createServer((request, response) => {
  void handle(request)
    .catch(toResponse)
    .then(([status, body]) => response.writeHead(status).end(`${JSON.stringify(body)}\n`))
}).listen(8100 + n, '127.0.0.1')

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void node.stop())
await node.stopped // Rejects after a fatal error.
server.close().closeAllConnections()
