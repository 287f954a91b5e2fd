/**
 * A member whose Raft traffic shares the HTTP server of its service. The service has one route, without
 * authentication: `POST /hits` counts a request.
 *
 * Usage: CLUSTER_SECRET=... node member.ts a|b|c
 */

import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { RefusedError } from 'quorate-raft/cluster'
import { type MachineNode, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { HttpTransport } from './http-transport.ts'

const [name = 'a'] = process.argv.slice(2)
const { MEMBERS, LISTEN, CLUSTER_SECRET: secret } = process.env
const DATA = process.env['DATA'] || '.data/custom-transport'
const onOneHost = { a: '127.0.0.1:8100', b: '127.0.0.1:8101', c: '127.0.0.1:8102' }
const members: Record<string, string> = MEMBERS === undefined ? onOneHost : (JSON.parse(MEMBERS) as never)
const address = members[name]
if (address === undefined || !secret) throw new Error('Pass the name of a member, and set CLUSTER_SECRET')
const { hostname, port } = new URL(`http://${address}`)

const machines = { counters: map<number>() }
const transport = new HttpTransport(address, { secret, listen: false })
let node: MachineNode<typeof machines> | null = null

const server = createServer((request, response) => {
  if (request.url?.startsWith('/raft/') === true) transport.handle(request, response)
  else if (request.method === 'POST' && request.url === '/hits') void countHit(response)
  else response.writeHead(404).end()
})

async function countHit(response: ServerResponse): Promise<void> {
  if (node === null) return void response.writeHead(503).end('starting\n')
  try {
    response.end(`${await node.machines.counters.increment('hits')}\n`)
  } catch (error) {
    // A refused write is safe to repeat on another member. Any other may have been applied.
    response.writeHead(error instanceof RefusedError ? 503 : 504).end(`${String(error)}\n`)
  }
}

// The server listens first, because a member that joins needs the requests of its peers.
await once(server.listen(Number(port), hostname), 'listening')
try {
  // Clients and the `quorate-raft` command connect to `listen`.
  const listen = LISTEN ?? `127.0.0.1:${Number(port) - 1000}`
  node = await openNode({ name, members, directory: `${DATA}/${name}`, transport, listen, secret, machines })
  // By default, pending writes get one second, which is too short if the stop coincides with an election.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node?.stop({ timeoutMs: 8000 }))
  await node.stopped // Rejects after a fatal error.
} finally {
  // The server closes last, because a stopping member needs its peers to complete the pending writes.
  server.close().closeAllConnections()
}
