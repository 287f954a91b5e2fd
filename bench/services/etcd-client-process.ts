/** An application that uses etcd through etcd3. See service.ts for the requests. */

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { settings, versions } from '../node/serve.ts'
import { serveApplication } from './service.ts'

/** The part of etcd3 that is used here. The package is installed only when the benchmark first runs. */
interface Client {
  put(key: string): { value(value: string): { exec(): Promise<unknown> } }
  get(key: string): { string(): Promise<string | null> }
  lock(name: string): { do(callback: () => void): Promise<unknown> }
  watch(): { key(key: string): { create(): Promise<Watcher> } }
  maintenance: { status(): Promise<{ version: string; leader: string; header: { member_id: string } }> }
}

interface Watcher {
  on(event: 'put', listener: (pair: { value: Buffer }) => void): unknown
  cancel(): Promise<unknown>
}

const { Etcd3 } = createRequire(resolve('bench/services/package.json'))('etcd3') as {
  Etcd3: new (options: { hosts: string[]; faultHandling?: object }) => Client
}
const { name, members = {} } = settings
/** Sends each request to a random member, and retries on another one. */
const client = new Etcd3({ hosts: Object.values(members) })
// The writes that time out in one outage would open the default circuit breaker, which adds up to 5 s to the
// next one.
const noPolicy = { execute: (call: () => unknown) => Promise.resolve().then(call) }
const member = new Etcd3({
  hosts: [members[name] as string],
  faultHandling: { host: () => noPolicy, global: noPolicy },
})
const { version } = await member.maintenance.status()

await serveApplication(
  { ...versions, version },
  {
    isLeader: () => member.maintenance.status().then(({ leader, header }) => leader === header.member_id),
    set: (key, value) => client.put(key).value(value).exec(),
    get: (key) => client.get(key).string(),
    lock: (key) => client.lock(key).do(() => {}),
    setOnMember: (key, value) => member.put(key).value(value).exec(),
    async watch(key, listener) {
      const watcher = await member.watch().key(key).create()
      watcher.on('put', ({ value }) => listener(value.toString()))
      return () => watcher.cancel()
    },
  },
)
