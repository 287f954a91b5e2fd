import { createServer } from 'node:http'
import { openNode } from 'quorate-raft/node'
import { members, settings } from './settings.mjs'

const { NAME, DATA, PORT } = process.env
const node = await openNode({ ...settings, members, name: NAME, directory: DATA, logger: console })

const server = createServer((request, response) => {
  const isOk = request.url === '/live' || node.health() === 'ready'
  response.writeHead(isOk ? 200 : 503).end(`${node.health()}\n`)
}).listen(PORT)

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => node.stop())
await node.stopped // Throws after a fatal error, which ends the process.
server.close().closeAllConnections()
