import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import { map, PositionError } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

const { NAME = 'a', PORT = '3401', DIRECTORY = '.data/feature-flags/a', MEMBERS = '{}' } = process.env
const machines = {
  flags: map<boolean>(),
  owners: map<string>(), // Second release.
}
const node = await open().catch(exit)
const { flags } = node.machines

async function open() {
  const members = JSON.parse(MEMBERS) as Record<string, string>
  return openNode({ name: NAME, directory: DIRECTORY, members, machines })
}

/** Sends all flags and then each change. On any member, a returning client resumes after its last event. */
async function stream(response: ServerResponse, signal: AbortSignal, lastId?: string): Promise<void> {
  let after = lastId
  const send = async (id: string, event: string, data: unknown): Promise<unknown> =>
    response.write(`id: ${id}\nevent: ${event}\ndata: ${JSON.stringify(data)}\n\n`) ||
    once(response, 'drain', { signal })
  try {
    if (after === undefined) {
      const { entries, position } = await flags.list()
      after = position
      await send(position, 'all', Object.fromEntries(entries))
    }
    for await (const { event, position } of flags.watch({ after, signal }))
      await send(position, 'change', event)
  } catch (error) {
    if (!(error instanceof PositionError)) throw error
    await stream(response, signal)
  }
}

async function handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const [, path, name = ''] = request.url?.split('/') ?? []
  const body = request.method === 'POST' ? await json(request) : undefined
  if (path === 'flags' && typeof body === 'boolean') return flags.set(name, body)
  if (path === 'owners' && typeof body === 'string') return node.machines.owners.set(name, body) // Second release.
  if (path === 'health' && node.health() === 'ready') return 'ready'
  if (path !== 'events') return void response.writeHead(path === 'health' ? 503 : 400)
  const closed = new AbortController()
  response.on('close', () => closed.abort()).setHeader('content-type', 'text/event-stream')
  await stream(response, closed.signal, request.headers['last-event-id']?.toString())
  return void response.destroy()
}

const server = createServer((request, response) => {
  handle(request, response).then(
    (result) => response.end(JSON.stringify(result ?? null)),
    (error: unknown) =>
      response.headersSent ? response.destroy() : response.writeHead(503).end(JSON.stringify(String(error))),
  )
})
try {
  server.on('error', exit).listen(Number(PORT), '127.0.0.1')
} catch (error) {
  exit(error)
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node.stop())
await node.stopped.catch(exit) // Rejects after a fatal error.
server.close().closeAllConnections()

// pm2 and some libraries keep a process running after an unhandled error.
function exit(error: unknown): never {
  console.error(error)
  process.exit(1)
}
