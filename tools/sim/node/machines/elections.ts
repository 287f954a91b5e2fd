/** Takes part in an election on every member and client, and checks the leaders that each observes. */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import type { Machine } from '../../../../src/machines/api/definition.ts'
import type { LocksClient } from '../../../../src/machines/built-in/locks/client.ts'
import type { Leader } from '../../../../src/machines/built-in/locks/table.ts'
import { type GuardedMachine, writeFenced } from './fences.ts'
import type { MemberProcess, SimulatedMember } from './simulated-machines.ts'

export const electionCoverage: readonly string[] = ['change of leader observed']

type Member = SimulatedMember<{ locks: Machine<LocksClient>; guarded: GuardedMachine }>

/** The value of each token, as its leader or an observer has first reported it. */
const valuesByCluster = new WeakMap<object, Map<number, unknown>>()

export async function runElection(member: Member, process: MemberProcess): Promise<void> {
  try {
    await Promise.all([campaign(member, process), observe(member, process)])
  } catch (error) {
    if (!isTemporary(error)) throw error
  }
}

async function campaign(member: Member, process: MemberProcess): Promise<void> {
  const { machines, signal, sleep, random } = member
  for (; !signal.aborted; await sleep(random.between(500, 4000))) {
    const value = random.between(0, 2 ** 30)
    const resigned = new AbortController()
    const resign = (): void => resigned.abort()
    signal.addEventListener('abort', resign)
    const election = machines.locks.election('election', { value, ttlMs: 1000, signal: resigned.signal })
    await election.run(async (leadership) => {
      checkValue(leadership.token, value, process)
      if (random.between(0, 3) === 0) process.stall(2000)
      await writeFenced(member, leadership)
      await sleep(random.between(0, 1000))
      resign()
    })
    signal.removeEventListener('abort', resign)
  }
}

/** The history of the locks is too large for a stream to fall behind it, so the stream has every change. */
async function observe({ machines, signal }: Member, process: MemberProcess): Promise<void> {
  const { world } = process
  let previous: Leader | null | undefined
  let lastToken = 0
  for await (const leader of machines.locks.election('election').observe({ signal })) {
    const isRepeated = previous !== undefined && (previous === null) === (leader === null)
    if (isRepeated || (leader !== null && leader.token <= lastToken)) {
      const items = `${JSON.stringify(leader)} after ${JSON.stringify(previous)}`
      world.violated('ObservedLeader', `an observer that had seen the token ${lastToken} received ${items}`)
    }
    previous = leader
    if (leader === null) continue
    if (lastToken > 0) world.cover('change of leader observed')
    lastToken = leader.token
    checkValue(leader.token, leader.value, process)
  }
}

function checkValue(token: number, value: unknown, { world, cluster }: MemberProcess): void {
  const values = valuesByCluster.get(cluster()) ?? new Map<number, unknown>()
  valuesByCluster.set(cluster(), values)
  if (values.has(token) && values.get(token) !== value)
    world.violated('ObservedLeader', `the leader with the token ${token} was reported with two values`)
  values.set(token, value)
}
