/**
 * Checks that one lost packet or one connection reset in a healthy cluster delays a call by heartbeats, and
 * not by a timeout.
 */

import { type Clients, isCallFailure } from './clients.ts'
import type { RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'
import { probe } from './observed-machine.ts'

const rounds = 24
/** The delay that a loss may add, in heartbeat intervals. An election timeout has ten. */
const maxHeartbeats = 5

export async function checkSingleLosses(deployment: Deployment, clients: Clients): Promise<void> {
  const { world, wire } = deployment
  const { electionTimeoutMs } = world.config.node
  const heartbeatIntervalMs = world.config.node.heartbeatIntervalMs as number
  const timeoutMs = world.config.node.timeoutMs as number
  const rng = world.rng.fork('single loss')
  let names = 0
  const succeeds = (target: RunningProcess, name: string, call: () => Promise<unknown>): Promise<boolean> =>
    target.call(name, timeoutMs, call).then(
      () => true,
      (error: unknown) => (isCallFailure(error) ? false : Promise.reject(error as Error)),
    )
  const calls: Readonly<Record<string, (target: RunningProcess) => Promise<boolean>>> = {
    'propose()': (target) => clients.proposeOnce(target, { key: 0, amount: 1, padding: '' }),
    'read()': (target) =>
      succeeds(target, 'read()', () => target.node.read({ query: probe, floors: new Map() })),
    'revoke()': (target) =>
      succeeds(target, 'revoke()', () => target.node.revoke(`lost-${names++}`, { timeoutMs })),
  }
  wire.throttles.clear()
  for (let round = 0; round < rounds; round++) {
    const [name, call] = rng.pick(Object.entries(calls))
    const target = rng.pick(deployment.running)
    const measure = async (): Promise<number> => {
      const startedAt = world.time.now
      return (await call(target)) ? world.time.now - startedAt : Infinity
    }
    // The timers that the previous loss has started must not affect this round.
    await world.sleep(1.5 * electionTimeoutMs)
    let packets = 0
    wire.intercept = () => ++packets > 0
    const usualMs = await measure()
    let remaining = rng.pick([0, rng.below(Math.max(1, packets))])
    let loss = 'no loss'
    wire.intercept = (from, to, type) => {
      if (remaining-- !== 0) return true
      const isReset = rng.below(2) === 0
      if (isReset) wire.network.reset(from, to)
      loss = `${isReset ? 'a reset at' : 'the loss of'} a ${type} from node ${from} to node ${to}`
      world.note(`${name} on node ${target.number} meets ${loss}`)
      world.cover(`recovered from a ${isReset ? 'reset' : 'lost packet'}`)
      return false
    }
    const ms = await measure()
    wire.intercept = null
    if (usualMs === Infinity || ms > usualMs + maxHeartbeats * heartbeatIntervalMs) {
      const outcome =
        Math.max(ms, usualMs) === Infinity
          ? 'failed'
          : `took ${Math.round(ms)} ms instead of ${Math.round(usualMs)}`
      world.violated('SingleLoss', `${name} on node ${target.number} ${outcome} after ${loss}`)
    }
  }
}
