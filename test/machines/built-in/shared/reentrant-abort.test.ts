/** The end of a lease, with an `abort()` that reads `signal.aborted` first, as it does on Deno. */

import { type Lock, LockLostError, locks, type MachineClients, scheduler } from 'quorate-raft/machines'
import { beforeEach, describe, expect, vi } from 'vitest'
import { callerTest } from '../../callers.ts'
import { aborted } from '../../cluster.ts'

const machines = { locks: locks(), jobs: scheduler() }

beforeEach(() => {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with a controller below.
  const { abort } = AbortController.prototype
  const spy = vi.spyOn(AbortController.prototype, 'abort').mockImplementation(function (
    this: AbortController,
    reason,
  ) {
    if (!this.signal.aborted) abort.call(this, reason)
  })
  return () => spy.mockRestore()
})

describe.for(['a lock', 'a job', 'an election'])('the signal of %s', (kind) => {
  /** Resolves with the signal of the first grant. */
  const hold = (on: MachineClients<typeof machines>) =>
    new Promise<AbortSignal>((resolve) => {
      const callback = (grant: Pick<Lock, 'signal'>) => {
        resolve(grant.signal)
        return aborted(grant)
      }
      if (kind === 'a lock') on.locks.request('a', callback).catch(() => {})
      else if (kind === 'a job') on.jobs.schedule('a', { everyMs: 100 }, callback)
      else
        void on.locks
          .election('a')
          .run(callback)
          .catch(() => {})
    })

  callerTest('is aborted once its holder has lost the quorum', async (cluster, start) => {
    const [holder] = await start(machines)
    const signal = await hold(holder.machines)
    holder.isolate()
    await cluster.sleep(11_000)
    expect(signal.reason).toBeInstanceOf(LockLostError)
  })

  callerTest('shows the loss at the first read after a pause', async (_, start) => {
    const [holder] = await start(machines)
    const signal = await hold(holder.machines)
    expect(signal.aborted).toBe(false)

    const firstRead = new Promise((resolve) => holder.clock.setTimer(1, () => resolve(signal.reason)))
    holder.clock.pause(11_000)
    expect(await firstRead).toBeInstanceOf(LockLostError)
  })
})
