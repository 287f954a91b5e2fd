import { createServer } from 'node:http'
import { openNode } from 'quorate-raft/node'
import { exit } from './exit.mjs'
import { members, settings } from './settings.mjs'

const { NAME, DATA, PORT } = process.env
const options = { ...settings, members, name: NAME, directory: DATA, logger: console }
const node = await openNode(options).catch(exit)

const server = createServer((request, response) => {
  const isOk = request.url === '/live' ? node.health() !== 'stopped' : node.health() === 'ready'
  response.writeHead(isOk ? 200 : 503).end(`${node.health()}\n`)
})
try {
  server.on('error', exit).listen(PORT)
} catch (error) {
  exit(error)
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => node.stop())
await node.stopped.catch(exit) // Rejects after a fatal error.
process.exit()
