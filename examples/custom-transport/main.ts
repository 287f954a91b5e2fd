/** Replicates one write across three nodes over HTTP. */

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { MemStorage, type NodeId, RawNode } from 'quorate-raft'
import { HttpTransport } from './http-transport.ts'

const ids: readonly NodeId[] = [1, 2, 3]

/** Keeps every port open until all are chosen, because the system may assign a closed port again. */
async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

const ports = await freePorts(ids.length)
const peers = new Map(ids.map((id, index) => [id, `127.0.0.1:${ports[index]}`]))

const members = [...peers].map(([id, address]) => {
  const storage = MemStorage.bootstrap({ voters: ids })
  const transport = new HttpTransport(address, { peers })
  return { id, storage, node: new RawNode({ id, storage }), transport, value: '' }
})

/** Sends, persists and applies each Ready, in the order that the contract requires. */
function processReady(
  { node, storage, transport }: (typeof members)[number],
  apply: (value: string) => void,
): void {
  while (node.hasReady()) {
    const ready = node.ready()
    transport.send(ready.messages)
    storage.append(ready)
    transport.send(ready.persistedMessages)
    if (ready.snapshot !== null) throw new Error('Restore the snapshot here')
    for (const entry of ready.committedEntries)
      if (entry.type === 'EntryNormal' && entry.data !== null) apply(new TextDecoder().decode(entry.data))
    node.advance(ready)
    if (ready.softState?.role === 'leader') node.propose(new TextEncoder().encode('hello'))
  }
}

await new Promise<void>((resolve) => {
  for (const member of members) {
    const { id, node, transport } = member
    const drive = (action: () => void): void => {
      action()
      processReady(member, (value) => {
        member.value = value
        if (members.every((other) => other.value !== '')) resolve()
      })
    }
    void transport.start(id, {
      receive: (message) => drive(() => node.step(message)),
      unreachable: (peer) => drive(() => node.reportUnreachable(peer)),
      snapshotSent: (peer, outcome) => drive(() => node.reportSnapshot(peer, outcome)),
    })
    setInterval(() => drive(() => node.tick()), 10).unref()
  }
})
for (const { id, value } of members) console.log(`node ${id} reads "${value}"`)
await Promise.all(members.map(({ transport }) => transport.stop()))
