/** An application that uses etcd through etcd3. See service.ts for the requests. */

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { settings, versions } from '../node/serve.ts'
import { serveApplication } from './service.ts'
import type { Value } from './workloads.ts'

/** The part of etcd3 that is used here. The package is installed only when the benchmark first runs. */
interface Client {
  put(key: string): { value(value: string | Uint8Array): Put }
  get(key: string): { json(): Promise<Value | null>; buffer(): Promise<Buffer | null> }
  getAll(): { prefix(prefix: string): { json(): Promise<Record<string, unknown>> } }
  if(key: string, column: 'Create', operator: '==', value: number | string): Transaction
  lease(seconds: number): Pick<Client, 'put'>
  election(name: string): { campaign(value: string): Campaign }
  lock(name: string): { do(callback: () => void): Promise<unknown> }
  watch(): Record<'key' | 'prefix', (key: string) => { create(): Promise<Watcher> }>
  maintenance: { status(): Promise<{ version: string; leader: string; header: { member_id: string } }> }
}

interface Put {
  exec(): Promise<{ header: { revision: string } }>
}

interface Transaction {
  then(...puts: Put[]): { commit(): Promise<{ succeeded: boolean }> }
}

interface Campaign {
  wait(): Promise<unknown>
  resign(): Promise<unknown>
}

interface Watcher {
  on(event: 'put', listener: (pair: { value: Buffer }) => void): unknown
  cancel(): Promise<unknown>
}

const { Etcd3 } = createRequire(resolve('bench/services/package.json'))('etcd3') as {
  Etcd3: new (options: { hosts: string[]; faultHandling?: object; grpcOptions?: object }) => Client
}
const { name, members = {} } = settings
/** Sends each request to a random member, and retries on another one. */
const client = new Etcd3({
  hosts: Object.values(members),
  grpcOptions: { 'grpc.max_receive_message_length': -1 },
})
// The writes that time out in one outage would open the default circuit breaker, which adds up to 5 s to the
// next one.
const noPolicy = { execute: (call: () => unknown) => Promise.resolve().then(call) }
const member = new Etcd3({
  hosts: [members[name] as string],
  faultHandling: { host: () => noPolicy, global: noPolicy },
})
const { version } = await member.maintenance.status()

/** Dates come back as strings, which favors etcd. */
function put(key: string, value: Value): Put {
  return client.put(key).value(value instanceof Uint8Array ? value : JSON.stringify(value))
}

async function entriesOf(prefix: string): Promise<[string, unknown][]> {
  return Object.entries(await client.getAll().prefix(prefix).json())
}

const leaseSeconds = 10
/** As with quorate, the registered keys of a process share one lease. */
let registrations: Pick<Client, 'put'> | undefined
const fenceKey = `fence/${process.pid}`
let fence: ReturnType<Put['exec']> | undefined

/** As with etcd's mutex, the lock is held while its key has the revision at which it was created. */
async function setFenced(key: string, value: Value): Promise<void> {
  const { header } = await (fence ??= client.lease(leaseSeconds).put(fenceKey).value('').exec())
  const guarded = client.if(fenceKey, 'Create', '==', header.revision).then(put(key, value))
  if (!(await guarded.commit()).succeeded) throw new Error('The lock was lost')
}

await serveApplication(
  { ...versions, version },
  {
    isLeader: () => member.maintenance.status().then(({ leader, header }) => leader === header.member_id),
    set: (key, value) => put(key, value).exec(),
    setKeyed: (key, value) => put(key, value).exec(),
    setFenced,
    register: (key, value) =>
      (registrations ??= client.lease(leaseSeconds)).put(key).value(JSON.stringify(value)).exec(),
    get: (key, isBytes) => (isBytes ? client.get(key).buffer() : client.get(key).json()),
    // A transaction of etcd3 needs a condition. This one always holds.
    update: (entries) =>
      client
        .if('missing', 'Create', '==', 0)
        .then(...entries.map(([key, value]) => put(key, value)))
        .commit(),
    list: async (prefix) => (await entriesOf(prefix)).length,
    load: async (prefix) => new Map(await entriesOf(prefix)).size,
    async receive(prefix, count, write) {
      const watcher = await client.watch().prefix(prefix).create()
      const values: unknown[] = []
      const received = new Promise<void>((done) => {
        watcher.on('put', ({ value }) => {
          if (values.push(JSON.parse(value.toString())) === count) done()
        })
      })
      await Promise.all([received, write()])
      await watcher.cancel()
    },
    // The lock of etcd3 fails if it is held. Its election queues the callers, like the mutex of the Go
    // client.
    async queueForLock(key) {
      const campaign = client.election(key).campaign(name)
      await campaign.wait()
      await campaign.resign()
    },
    lock: (key) => client.lock(key).do(() => {}),
    setOnMember: (key, value) => member.put(key).value(value).exec(),
    async watch(key, listener) {
      const watcher = await member.watch().key(key).create()
      watcher.on('put', ({ value }) => listener(value.toString()))
      return () => watcher.cancel()
    },
  },
)
