/**
 * The operations of an application process, which are the same for both services.
 *
 *     Request                             Response
 *     (once the process has started)      Hello (../worker.ts)
 *     status                              isLeader: whether the member of this process is the leader
 *     set|get|lock MILLISECONDS IN_FLIGHT Turn (../node/protocol.ts)
 *     offer MILLISECONDS RATE LEAD_IN     Offered (../node/protocol.ts), for sets
 *     watch                               {}, once the process watches its member
 *     publish COUNT                       {}, after that many writes to the watched key through its member
 *     delay COUNT                         ms: the median delay of that many events. Ends the watch.
 *     probe                               {}, once a write through its member has succeeded
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { median } from '../../tools/support/statistics.ts'
import { offer, runFor } from '../node/load.ts'
import { serve } from '../node/serve.ts'
import type { Hello } from '../worker.ts'

export interface Service {
  isLeader(): boolean | Promise<boolean>
  set(key: string, value: string): Promise<unknown>
  /** A linearizable read. */
  get(key: string): Promise<string | null | undefined>
  /** Acquires and releases a lock. */
  lock(name: string): Promise<unknown>
  /** Like `set`, but always through the member of this process. */
  setOnMember(key: string, value: string): Promise<unknown>
  /** Watches a key on the member of this process. Resolves with a function that ends the watch. */
  watch(key: string, listener: (value: string) => void): Promise<() => Promise<unknown>>
}

const value = 'x'.repeat(100)
const probeIntervalMs = 20

export function serveApplication(hello: Hello, service: Service): Promise<void> {
  let sequence = 0
  const set = (): Promise<unknown> => service.set(`key-${sequence++ % 1000}`, value)
  const get = async (): Promise<void> => {
    if ((await service.get('read')) !== value) throw new Error('get did not return the value that was set')
  }
  const delays: number[] = []
  let endWatch: (() => Promise<unknown>) | undefined

  return serve(hello, {
    status: async () => ({ isLeader: await service.isLeader() }),
    set: (ms, inFlight) => runFor(ms, inFlight, set),
    offer: (ms, rate, leadInMs) => offer(ms, rate, set, leadInMs),
    get: (ms, inFlight) => service.set('read', value).then(() => runFor(ms, inFlight, get)),
    lock: (ms, inFlight) => runFor(ms, inFlight, () => service.lock('lock')),
    async watch() {
      endWatch = await service.watch('watched', (sentAt) => delays.push(nowMs() - Number(sentAt)))
      return {}
    },
    async publish(count) {
      for (let i = 0; i < count; i++) {
        // The leader is idle at each write, and the writes are not synchronized with its heartbeats.
        await sleep(50 + 100 * Math.random())
        await service.setOnMember('watched', String(nowMs()))
      }
      return {}
    },
    async delay(count) {
      while (delays.length < count) await sleep(10)
      await endWatch?.()
      return { ms: median(delays.splice(0)) }
    },
    // The writes overlap, so that one that waits for the dead leader does not add its timeout to the outage.
    probe: () =>
      new Promise((resolve) => {
        const succeed = (): void => {
          clearInterval(timer)
          resolve({})
        }
        const timer = setInterval(
          () => void service.setOnMember('probe', value).then(succeed, () => {}),
          probeIntervalMs,
        )
      }),
  })
}

/** Unlike `performance.now()`, this clock has the same origin in all processes. */
function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
