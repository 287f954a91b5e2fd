import { createServer } from 'node:http'
import { connect } from 'quorate-raft/client'
import { exit } from './exit.mjs'
import { members, settings } from './settings.mjs'

const client = await connect({ ...settings, endpoints: Object.values(members) }).catch(exit)
const { flags } = client.machines

let isStopping = false
const server = createServer(async (request, response) => {
  if (isStopping) response.setHeader('connection', 'close')
  try {
    if (request.method === 'POST') await flags.set(request.url, true)
    response.end(`${await flags.get(request.url)}\n`)
  } catch (error) {
    response.writeHead(503).end(`${error.message}\n`)
  }
})
try {
  server.on('error', exit).listen(process.env.PORT)
} catch (error) {
  exit(error)
}

// Closing a kept-alive connection at once could fail a request that is on its way.
function stop() {
  isStopping = true
  setTimeout(() => server.close(() => client.close()), 1000)
  setTimeout(() => server.closeAllConnections(), 15_000).unref()
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
await client.stopped.catch(exit) // Rejects if the cluster was replaced.
process.exit()
