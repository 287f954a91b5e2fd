/** A member that replicates a list of numbers, on the LevelDB storage and the HTTP transport. */

import Fastify from 'fastify'
import { RaftNode } from 'quorate-raft/cluster'
import { HttpTransport } from '../../custom-transport/http-transport.ts'
import { LevelStorage } from '../level-storage.ts'

class List {
  #values: number[] = []

  apply(value: number): void {
    this.#values.push(value)
  }

  query(): number[] {
    return [...this.#values]
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify(this.#values))
  }

  restore(snapshot: Uint8Array): void {
    this.#values = JSON.parse(new TextDecoder().decode(snapshot)) as number[]
  }
}

const { NAME, PORT, DIRECTORY, MEMBERS } = process.env
const members = JSON.parse(MEMBERS!) as Record<string, string>
const node = await RaftNode.start({
  name: NAME!,
  members,
  stateMachine: new List(),
  storage: await LevelStorage.open(DIRECTORY!),
  transport: new HttpTransport(members[NAME!]!, { secret: 'the secret of this test cluster' }),
  // A short log makes a restarted member need the leader's snapshot.
  snapshots: { everyEntries: 10, trailingEntries: 3, minRatio: 0 },
})

const app = Fastify()
app.post<{ Body: { value: number } }>('/values', ({ body }) => node.propose(body.value))
app.get('/values', () => node.read(undefined))
app.get('/leader', () => ({ leader: node.leader }))
app.get('/health/ready', (_, reply) => reply.code(node.health() === 'ready' ? 200 : 503).send({}))
await app.listen({ port: Number(PORT), host: '127.0.0.1' })
await node.stopped
