/**
 * The soak test: random kills, restarts, leadership transfers, voter replacements and snapshots under continuous writes and
 * reads. At the end, all state machines must be equal and contain every acknowledged write.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeId } from 'quorate'
import type { Change, Member, MemberStatus } from './member.ts'
import type { Harness } from './harness.ts'
import { StepError, waitFor } from './wait.ts'

interface Stats {
  writes: number
  failures: number
  reads: number
  kills: number
  transfers: number
  replacements: number
  compactions: number
}

/** Runs the soak test and returns a one-line summary. */
export async function soak(harness: Harness, durationMs: number): Promise<string> {
  const stats: Stats = {
    writes: 0,
    failures: 0,
    reads: 0,
    kills: 0,
    transfers: 0,
    replacements: 0,
    compactions: 0,
  }
  const controller = new AbortController()
  const before = await harness.cluster.converge()
  // Grow to five voters, so that the cluster tolerates two failures.
  for (const isForeign of [true, false]) await addVoter(harness, null, isForeign)
  const clients = Array.from({ length: 6 }, (_, clientId) =>
    runClient(harness, clientId, stats, controller.signal),
  )
  const deadline = performance.now() + durationMs
  try {
    while (performance.now() < deadline) await runRandomAction(harness, stats)
  } finally {
    controller.abort()
    await Promise.all(clients)
  }
  const { confState } = await leaderStatus(harness)
  for (const id of confState.voters)
    if (!harness.cluster.member(id).isRunning) await harness.cluster.start(id)
  const after = await harness.cluster.verify()
  return (
    `${stats.writes} writes, ${stats.reads} reads, ${stats.failures} failed requests, ${stats.kills} nodes killed, ` +
    `${stats.transfers} transfers, ${stats.replacements} voters replaced, ${stats.compactions} snapshots, ` +
    `${after.term - before.term} terms; converged at index ${after.index}, ` +
    `${after.machine.count} commands, checksum ${after.machine.checksum.toString(16)}`
  )
}

/** Repeatedly writes through a random node and reads the value back through a random node. */
async function runClient(
  harness: Harness,
  clientId: number,
  stats: Stats,
  signal: AbortSignal,
): Promise<void> {
  const { cluster } = harness
  for (let count = 0; !signal.aborted; count++) {
    const [key, value] = [`soak ${clientId} ${count}`, `${count}`]
    try {
      const via = harness.pick(cluster.running)
      await via.write({ id: `${via.id}-soak-${clientId}-${count}`, key, value })
      cluster.acknowledged.set(key, value)
      stats.writes++
      const read = await harness.pick(cluster.running).read(key)
      if (read !== value) throw new StepError(`Stale read of "${key}": expected "${value}", got "${read}"`)
      stats.reads++
    } catch (error) {
      if (error instanceof StepError) throw error
      // Requests are expected to fail while a node is down or there is no leader.
      stats.failures++
    }
    await sleep(20)
  }
}

async function runRandomAction(harness: Harness, stats: Stats): Promise<void> {
  const { cluster } = harness
  const [leader] = await findLeader(harness)
  const { voters } = (await leaderStatus(harness)).confState
  const stopped = voters.filter((id) => !cluster.member(id).isRunning)
  const running = voters.filter((id) => cluster.member(id).isRunning)
  switch (harness.randomInt(0, 6)) {
    case 0:
    case 1:
      // Keep a quorum running.
      if (stopped.length < 2) {
        await cluster.member(harness.pick(running)).kill()
        stats.kills++
      }
      break
    case 2:
      if (stopped.length > 0) await cluster.start(harness.pick(stopped))
      break
    case 3:
      await attempt(() => leader.transferLeadership(harness.pick(running)))
      stats.transfers++
      break
    case 4:
      if (await attempt(() => cluster.member(harness.pick(running)).compact())) stats.compactions++
      break
    default:
      for (const id of stopped) await cluster.start(id)
      await addVoter(harness, pickVoterToRemove(harness, voters), harness.random() < 0.5)
      stats.replacements++
  }
  await sleep(harness.randomInt(0, 800))
}

/** Picks a voter whose removal leaves at least one voter of each implementation. */
function pickVoterToRemove(harness: Harness, voters: readonly NodeId[]): NodeId {
  const byImplementation = [true, false].map((isForeign) =>
    voters.filter((id) => harness.cluster.member(id).isForeign === isForeign),
  )
  return harness.pick(byImplementation.filter((ids) => ids.length > 1).flat())
}

/** Adds a new node as a learner, then promotes it. If `leaving` is set, a joint change removes that voter at the same time. */
async function addVoter(harness: Harness, leaving: NodeId | null, isForeign: boolean): Promise<void> {
  const { cluster } = harness
  const joiner = harness.createMember(isForeign)
  await cluster.start(joiner)
  await changeConfig(harness, [{ type: 'AddLearnerNode', node: joiner }], ({ confState }) =>
    confState.learners.includes(joiner),
  )
  await waitFor(`node ${joiner} to catch up`, async () => {
    const [{ commit }, { applied }] = [
      await leaderStatus(harness),
      await cluster.statusOf(cluster.member(joiner)),
    ]
    return applied + 100 >= commit ? true : null
  })
  const changes: Change[] = [{ type: 'AddNode', node: joiner }]
  if (leaving !== null) {
    changes.push({ type: 'RemoveNode', node: leaving })
    cluster.departing.add(leaving)
  }
  await changeConfig(
    harness,
    changes,
    ({ confState: { voters, votersOutgoing } }) =>
      voters.includes(joiner) &&
      votersOutgoing.length === 0 &&
      (leaving === null || !voters.includes(leaving)),
  )
  if (leaving !== null) await cluster.member(leaving).kill()
}

/** Proposes `changes` on the current leader until `isApplied` returns true. */
async function changeConfig(
  harness: Harness,
  changes: readonly Change[],
  isApplied: (status: MemberStatus) => boolean,
): Promise<void> {
  const { cluster } = harness
  await waitFor(`the configuration change ${JSON.stringify(changes)}`, async () => {
    const [leader, status] = await findLeader(harness)
    if (isApplied(status)) return true
    if (status.confState.votersOutgoing.length > 0) return null
    // A raft-rs leader panics on the first commit after it applies its own removal, so transfer leadership first.
    const successor = status.confState.voters.find((id) => id !== leader.id && cluster.member(id).isRunning)
    if (leader.isForeign && cluster.departing.has(leader.id) && successor !== undefined)
      await attempt(() => leader.transferLeadership(successor))
    else await attempt(() => leader.changeConfig(changes))
    return null
  })
}

async function leaderStatus(harness: Harness): Promise<MemberStatus> {
  return (await findLeader(harness))[1]
}

/** Waits for a leader in the highest term. */
function findLeader({ cluster }: Harness): Promise<readonly [Member, MemberStatus]> {
  return waitFor('a leader', async () => {
    const seen = await cluster.statuses()
    const term = Math.max(...seen.map(([, status]) => status.term))
    return seen.find(([, status]) => status.role === 'leader' && status.term === term) ?? null
  })
}

/** Returns whether an operation succeeded. Failures are expected, because the leader can change at any time. */
async function attempt(operation: () => Promise<unknown>): Promise<boolean> {
  try {
    await operation()
    return true
  } catch {
    return false
  }
}
