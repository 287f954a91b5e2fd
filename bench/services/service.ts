/**
 * The operations of an application process, which are the same for both services.
 *
 *     Request                             Response
 *     (once the process has started)      Hello (../worker.ts)
 *     status                              isLeader: whether the member of this process is the leader
 *     prepare INDEX                       {}, once the data of that workload (workloads.ts) is stored
 *     run INDEX MILLISECONDS              Turn (../node/protocol.ts), for that workload
 *     set MILLISECONDS IN_FLIGHT          Turn, for sets
 *     offer MILLISECONDS RATE LEAD_IN     Offered (../node/protocol.ts), for sets
 *     register COUNT                      {}, once that many keys live for as long as the process
 *     registered                          keys: the number of such keys of all processes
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
import { type Store, type Workload, workloads } from './workloads.ts'

export interface Service extends Store {
  isLeader(): boolean | Promise<boolean>
  /** Keeps a key while this process lives, with a lease of ten seconds. */
  register(key: string, value: string): Promise<unknown>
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
  const delays: number[] = []
  let endWatch: (() => Promise<unknown>) | undefined

  return serve(hello, {
    status: async () => ({ isLeader: await service.isLeader() }),
    set: (ms, inFlight) => runFor(ms, inFlight, set),
    offer: (ms, rate, leadInMs) => offer(ms, rate, set, leadInMs),
    async prepare(index) {
      await workloads[index]?.prepare?.(service)
      return {}
    },
    run(index, ms) {
      const { inFlight, run } = workloads[index] as Workload
      return runFor(ms, inFlight, () => run(service))
    },
    async register(count) {
      for (let i = 0; i < count; i++) await service.register(`registered/${process.pid}/${i}`, value)
      return {}
    },
    registered: async () => ({ keys: await service.load('registered/') }),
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
