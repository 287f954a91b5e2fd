/** Initializes or runs one node. README.md lists the environment variables. */

import { TcpTransport } from 'quorate-raft/tcp'
import { createHttpServer } from './http.ts'
import { Replica } from './replica.ts'
import { clusterName, initStorage, openStorage } from './storage.ts'

const [command, idText, ...addresses] = process.argv.slice(2)
const id = Number(idText)
const { RAFT_HOST, RAFT_PORT = 7200 + id, RAFT_SECRET, HTTP_PORT = 8200 + id } = process.env
const { DIRECTORY = `.data/raw-service/${id}` } = process.env
const isInit = command === 'init' && addresses.length > 0
if ((!isInit && command !== 'start') || !Number.isSafeInteger(id)) {
  console.error('Usage: main.ts init ID ADDRESS... | main.ts start ID')
  process.exit(2)
}

async function main(): Promise<void> {
  const saved = isInit ? null : await openStorage(id, DIRECTORY)
  const cluster = clusterName(saved?.addresses ?? addresses)
  const transport = new TcpTransport({
    cluster,
    listen: { host: RAFT_HOST, port: Number(RAFT_PORT) },
    secret: RAFT_SECRET,
  })

  if (saved === null) {
    for (const [i, address] of addresses.entries()) transport.validateAddress(i + 1, address)
    await initStorage(id, DIRECTORY, addresses)
  } else {
    const replica = new Replica(id, saved.storage, transport, exit)
    await replica.start()
    const server = createHttpServer(replica).listen(Number(HTTP_PORT), '127.0.0.1', () => {
      console.log(`node ${id}: pid ${process.pid}, http://127.0.0.1:${HTTP_PORT}, data in ${DIRECTORY}`)
    })
    server.on('error', exit)
    await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve))
    server.close().closeAllConnections()
    await replica.stop()
  }
}

await main().catch(exit)

// pm2 and some libraries keep a process running after an unhandled error.
function exit(error: unknown): never {
  console.error(error)
  process.exit(1)
}
