// One of the three members that tools/check-package/failover.ts runs.
// Usage: `failover-member.mjs NAME MEMBERS PORT tls|plaintext`

import { createServer } from 'node:http'
import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

const [name, membersJson, httpPort, security] = process.argv.slice(2)
const members = JSON.parse(membersJson)
const logAt = (level) => (_fields, message) => process.stdout.write(`${level}: ${message}\n`)

const node = await openNode({
  name,
  cluster: 'orders',
  directory: `data/${name}`,
  listen: members[name],
  members,
  tls: security === 'tls' ? { ca: 'tls/ca.crt', cert: `tls/${name}.crt`, key: `tls/${name}.key` } : undefined,
  machines: { orders: map() },
  logger: { info: logAt('info'), warn: logAt('warn'), error: logAt('error') },
})

async function answer({ method, url }) {
  if (url === '/leader') return node.leader
  if (method === 'PUT') await node.machines.orders.set(url, 'stored')
  return node.machines.orders.get(url)
}

createServer((request, response) => {
  answer(request).then(
    (value) => response.end(String(value)),
    (error) => response.writeHead(503).end(String(error)),
  )
}).listen(Number(httpPort), '127.0.0.1')
await node.stopped
