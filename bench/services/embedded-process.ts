/**
 * An application that embeds a quorate node with default options and a secret, or is a client of one. See
 * service.ts for the requests.
 */

import { connect } from 'quorate-raft/client'
import { locks, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { settings, versions } from '../node/serve.ts'
import { serveApplication } from './service.ts'

const { name, members = {} } = settings
const common = { machines: { values: map<string>(), locks: locks() }, secret: 'the secret of the benchmark' }
const node =
  name in members
    ? await openNode({ ...settings, ...common })
    : await connect({ endpoints: Object.values(members), timeoutMs: settings.clientTimeoutMs, ...common })
const { values } = node.machines

await serveApplication(versions, {
  isLeader: () => 'leader' in node && node.leader === node.name,
  set: values.set,
  get: values.get,
  lock: (lock) => node.machines.locks.request(lock, () => {}),
  setOnMember: values.set,
  async watch(key, listener) {
    const { position } = await values.list({ prefix: key })
    const watcher = values.watch({ key, after: position })
    void (async () => {
      for await (const { event } of watcher) if (event.type === 'set') listener(event.value)
    })()
    return async () => watcher.return?.()
  },
})
