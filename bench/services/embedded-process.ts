/**
 * An application that embeds a quorate node with default options and a secret, or is a client of one. See
 * service.ts for the requests.
 */

import { randomUUID } from 'node:crypto'
import { connect } from 'quorate-raft/client'
import { locks, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { settings, versions } from '../node/serve.ts'
import { serveApplication } from './service.ts'
import type { Value } from './workloads.ts'

const { name, members = {} } = settings
const common = { machines: { values: map<Value>(), locks: locks() }, secret: 'the secret of the benchmark' }
const node =
  name in members
    ? await openNode({ ...settings, ...common })
    : await connect({ endpoints: Object.values(members), timeoutMs: settings.clientTimeoutMs, ...common })
const { values } = node.machines
const lock = (key: string): Promise<void> => node.machines.locks.request(key, () => {})

let fenced: Promise<typeof values.set> | undefined

async function fencedSet(): Promise<typeof values.set> {
  const fence = await node.machines.locks.acquire(`fence/${process.pid}`)
  return values.with({ fence }).set
}

await serveApplication(versions, {
  isLeader: () => 'leader' in node && node.leader === node.name,
  set: values.set,
  setKeyed: (key, value) => values.with({ idempotencyKey: randomUUID() }).set(key, value),
  setFenced: async (key, value) => (await (fenced ??= fencedSet()))(key, value),
  register: (key, value) => values.register(key, value),
  get: (key) => values.get(key),
  update: (entries) => values.update(entries.map(([key, value]) => ({ key, value }))),
  list: async (prefix) => (await values.list({ prefix })).entries.length,
  async load(prefix) {
    for await (const { entries } of values.follow({ prefix })) return entries.size
    return 0
  },
  async receive(prefix, count, write) {
    const { position } = await values.list({ prefix, limit: 1 })
    const watcher = values.watch({ prefix, after: position })
    const consume = async (): Promise<void> => {
      for (let i = 0; i < count; i++) await watcher.next()
    }
    await Promise.all([consume(), write()])
    await watcher.return?.()
  },
  lock,
  queueForLock: lock,
  setOnMember: values.set,
  async watch(key, listener) {
    const { position } = await values.list({ prefix: key })
    const watcher = values.watch({ key, after: position })
    void (async () => {
      for await (const { event } of watcher) if (event.type === 'set') listener(event.value as string)
    })()
    return async () => watcher.return?.()
  },
})
