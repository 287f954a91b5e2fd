/** The scripted steps that a mixed cluster must pass. */

import type { NodeId } from 'quorate'
import type { ConvergedState } from './cluster.ts'
import { initialVoters, type Harness } from './harness.ts'
import { StepError, waitFor } from './wait.ts'

export interface Step {
  readonly title: (foreign: string) => string
  /** Returns a one-line summary, or throws if the step fails. */
  readonly run: (harness: Harness) => Promise<string>
}

/** Each step depends on the cluster state that the previous step leaves. */
export const steps: readonly Step[] = [
  { title: (foreign) => `Nodes 1 and 2 on quorate and node 3 on ${foreign} form a cluster`, run: bootstrap },
  {
    title: (foreign) => `quorate wins an election with a vote from ${foreign}`,
    run: (harness) => elect(harness, 1, 2, 3),
  },
  {
    title: (foreign) => `quorate leads, ${foreign} follows: writes and reads at every node`,
    run: (harness) => runWorkload(harness, 1),
  },
  {
    title: (foreign) => `${foreign} wins an election with a vote from quorate`,
    run: (harness) => elect(harness, 3, 1, 2),
  },
  {
    title: (foreign) => `${foreign} leads, quorate follows: writes and reads at every node`,
    run: (harness) => runWorkload(harness, 3),
  },
  { title: () => 'Leadership transfers in both directions', run: transfer },
  {
    title: (foreign) => `The ${foreign} node is killed and recovers from its log`,
    run: (harness) => killAndRestart(harness, 3, 1),
  },
  {
    title: () => 'A quorate node is killed and recovers from its log',
    run: (harness) => killAndRestart(harness, 1, 3),
  },
  {
    title: (foreign) => `quorate sends a snapshot to a new node on ${foreign}`,
    run: (harness) => joinFromSnapshot(harness, 1, true),
  },
  {
    title: (foreign) => `quorate leads a joint change: node 4 on ${foreign} replaces node 3`,
    run: (harness) => replaceVoter(harness, 1, 3, 4),
  },
  {
    title: (foreign) => `The new ${foreign} node is killed and recovers from its snapshot and log`,
    run: (harness) => killAndRestart(harness, 4, 1),
  },
  {
    title: (foreign) => `${foreign} sends a snapshot to a new node on quorate`,
    run: (harness) => joinFromSnapshot(harness, 4, false),
  },
  {
    title: (foreign) => `${foreign} leads a joint change: node 5 on quorate replaces node 2`,
    run: (harness) => replaceVoter(harness, 4, 2, 5),
  },
  { title: () => 'Every node can lead, and every expected message type was exchanged', run: finalCheck },
]

async function bootstrap({ cluster }: Harness): Promise<string> {
  await Promise.all(initialVoters.map((id) => cluster.start(id)))
  const { leader, term } = await cluster.converge()
  return `node ${leader} is the leader in term ${term}`
}

/**
 * Kills the leader, so that `candidate` needs the vote of `voter` to win. Election timeouts are biased so that `candidate`
 * campaigns first. Scheduling delays can still let the other node win, in which case the step retries.
 */
async function elect(
  { cluster, monitor }: Harness,
  candidate: NodeId,
  oldLeader: NodeId,
  voter: NodeId,
): Promise<string> {
  // Avoid the minimum timeout: the voter ignores vote requests until that much time has passed since its last heartbeat.
  for (const member of cluster.quorateMembers)
    member.biasElectionTimeout(member.id === candidate ? 0.15 : 0.999)
  for (let attempt = 1; attempt <= 10; attempt++) {
    // Timeouts are chosen when the term changes. Force a new term so that the bias takes effect.
    await cluster.makeLeader(candidate)
    const before = await cluster.makeLeader(oldLeader)
    await cluster.member(oldLeader).kill()
    const { leader, term } = await cluster.converge()
    await cluster.start(oldLeader)
    if (leader !== candidate) continue
    if (term <= before.term) throw new StepError(`Expected a term above ${before.term}, got ${term}`)
    if (!monitor.hasVoted(voter, candidate, term))
      throw new StepError(`Node ${voter} did not vote for node ${candidate} in term ${term}`)
    await cluster.converge()
    for (const member of cluster.quorateMembers) member.biasElectionTimeout(null)
    return `killed leader ${oldLeader}; node ${candidate} won term ${term} with the vote of node ${voter} (attempt ${attempt})`
  }
  throw new StepError(`Node ${candidate} was not elected in 10 attempts`)
}

async function runWorkload(harness: Harness, leader: NodeId): Promise<string> {
  const { cluster } = harness
  await cluster.makeLeader(leader)
  const ids = cluster.running.map(({ id }) => id)
  const rounds = harness.randomInt(5, 10)
  for (let round = 0; round < rounds; round++) {
    await Promise.all(
      ids.map((id) =>
        cluster.write(id, `key ${leader} ${id} ${round}`, harness.randomText(harness.randomInt(0, 300))),
      ),
    )
    await verifyReads(harness, `key ${leader} ${ids[round % ids.length]} ${round}`)
  }
  // A large entry, then a burst of concurrent writes.
  await cluster.write(leader, `large ${leader}`, harness.randomText(200_000))
  await Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      cluster.write(ids[i % ids.length] ?? leader, `burst ${i}`, harness.randomText(50)),
    ),
  )
  const state = await cluster.verify()
  return `${rounds * ids.length + 41} writes and ${rounds * ids.length} reads; ${formatState(state)}`
}

async function verifyReads({ cluster }: Harness, key: string): Promise<void> {
  await Promise.all(
    cluster.running.map(async ({ id }) => {
      const value = await cluster.read(id, key)
      const expected = cluster.acknowledged.get(key)
      if (value !== expected)
        throw new StepError(`Stale read of "${key}" on node ${id}: expected "${expected}", got "${value}"`)
    }),
  )
}

async function transfer(harness: Harness): Promise<string> {
  const { cluster } = harness
  const leaders: NodeId[] = []
  const terms: number[] = []
  // `via` receives the request. In the fourth transfer it is a follower, which forwards MsgTransferLeader.
  for (const [via, from, to] of [
    [3, 3, 2],
    [2, 2, 3],
    [3, 3, 1],
    [3, 1, 3],
    [3, 3, 2],
  ] as const) {
    const { term } = await cluster.makeLeader(from)
    const after = await waitFor(
      `a transfer from node ${from} to node ${to} requested on node ${via}`,
      async () => {
        if ((await cluster.converge()).leader !== to) await cluster.makeLeader(from)
        await cluster.member(via).transferLeadership(to)
        const state = await cluster.converge()
        return state.leader === to ? state : null
      },
    )
    if (after.term <= term) throw new StepError(`Expected a term above ${term}, got ${after.term}`)
    leaders.push(to)
    terms.push(after.term)
    await cluster.write(from, `after the transfer to ${to}`, `in term ${after.term}`)
  }
  const state = await cluster.verify()
  return `leaders 3 -> ${leaders.join(' -> ')} in terms ${terms.join(', ')}; ${formatState(state)}`
}

async function killAndRestart(harness: Harness, id: NodeId, leader: NodeId): Promise<string> {
  const { cluster } = harness
  const before = await cluster.makeLeader(leader)
  await cluster.member(id).kill()
  const others = cluster.running.map((member) => member.id)
  const count = harness.randomInt(20, 60)
  for (let i = 0; i < count; i++)
    await cluster.write(
      others[i % others.length] ?? leader,
      `while ${id} is down ${i}`,
      harness.randomText(100),
    )
  await cluster.start(id)
  const state = await cluster.verify()
  const { snapshotsInstalled } = await cluster.statusOf(cluster.member(id))
  if (snapshotsInstalled > 0)
    throw new StepError(`Node ${id} needed a snapshot instead of recovering from its log`)
  return `node ${id} caught up on ${state.index - before.index} entries; ${formatState(state)}`
}

async function joinFromSnapshot(harness: Harness, leader: NodeId, isForeign: boolean): Promise<string> {
  const { cluster } = harness
  const joiner = harness.createMember(isForeign)
  await cluster.makeLeader(leader)
  for (let i = 0; i < 20; i++)
    await cluster.write(leader, `before the snapshot ${i}`, harness.randomText(200))
  const { confState } = await cluster.converge()
  // Compact every log, so that the new node needs a snapshot even if the leader changes.
  for (const member of cluster.running)
    await cluster.retry(member.id, 'take a snapshot', () => member.compact())
  await cluster.start(joiner)
  await cluster.changeConfig(leader, [{ type: 'AddLearnerNode', node: joiner }], {
    voters: confState.voters,
    learners: [joiner],
  })
  const state = await cluster.verify()
  const { snapshotsInstalled, firstIndex } = await cluster.statusOf(cluster.member(joiner))
  if (snapshotsInstalled < 1 || firstIndex < 2)
    throw new StepError(`Node ${joiner} has caught up without a snapshot`)
  return `learner ${joiner} installed a snapshot at index ${firstIndex - 1}; ${formatState(state)}`
}

async function replaceVoter(
  harness: Harness,
  leader: NodeId,
  leaving: NodeId,
  joiner: NodeId,
): Promise<string> {
  const { cluster } = harness
  const { confState } = await cluster.makeLeader(leader)
  const staying = confState.voters.filter((id) => id !== leaving)
  const before = await Promise.all(
    [...staying, joiner].map(async (id) => [id, await jointConfigCount(harness, id)] as const),
  )
  await cluster.changeConfig(
    leader,
    [
      { type: 'AddNode', node: joiner },
      { type: 'RemoveNode', node: leaving },
    ],
    { voters: [...staying, joiner].toSorted((a, b) => a - b), learners: [] },
  )
  await cluster.member(leaving).kill()
  const state = await cluster.verify()
  for (const [id, jointConfigs] of before)
    if ((await jointConfigCount(harness, id)) <= jointConfigs)
      throw new StepError(`Node ${id} did not apply a joint configuration`)
  return `the voters are now ${state.confState.voters.join(', ')}; ${formatState(state)}`
}

async function jointConfigCount({ cluster }: Harness, id: NodeId): Promise<number> {
  return (await cluster.statusOf(cluster.member(id))).jointConfigs
}

async function finalCheck(harness: Harness): Promise<string> {
  const { cluster, monitor } = harness
  for (const { id } of cluster.running) {
    await cluster.makeLeader(id)
    await cluster.write(id, `at the end, by ${id}`, harness.randomText(20))
    await verifyReads(harness, `at the end, by ${id}`)
  }
  const state = await cluster.verify()
  const missing = monitor.missing()
  if (missing.length > 0) throw new StepError(`Never seen on the wire: ${missing.join(', ')}`)
  return `${cluster.acknowledged.size} keys verified; ${formatState(state)}`
}

function formatState({ leader, term, index, machine }: ConvergedState): string {
  return `converged: leader ${leader}, term ${term}, index ${index}, ${machine.count} commands, checksum ${machine.checksum.toString(16)}`
}
