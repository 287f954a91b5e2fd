/** The story: what a mixed cluster goes through, and what is looked at after each step. */

import type { NodeId } from 'quorate'
import type { Agreement } from './group.ts'
import { firstVoters, type Stage } from './stage.ts'
import { StepError, until } from './wait.ts'

/** One step: what is to happen, and how it went, in a sentence. */
export interface Step {
  readonly title: (other: string) => string
  readonly play: (stage: Stage) => Promise<string>
}

/** In order: each begins where the one before it has ended. */
export const steps: readonly Step[] = [
  { title: (other) => `Nodes 1 and 2 on quorate and node 3 on ${other} form a cluster`, play: form },
  {
    title: (other) => `A node on quorate is elected by the vote of ${other}`,
    play: (stage) => elect(stage, 1, 2, 3),
  },
  {
    title: (other) => `quorate leads, ${other} follows: writes and reads at every node`,
    play: (stage) => leadAndUse(stage, 1),
  },
  {
    title: (other) => `A node on ${other} is elected by the vote of quorate`,
    play: (stage) => elect(stage, 3, 1, 2),
  },
  {
    title: (other) => `${other} leads, quorate follows: writes and reads at every node`,
    play: (stage) => leadAndUse(stage, 3),
  },
  { title: () => 'Leadership is handed over, both ways, without an election timeout', play: transfer },
  {
    title: (other) => `The process on ${other} is killed and comes back from its own disk`,
    play: (stage) => killAndReturn(stage, 3, 1),
  },
  {
    title: () => 'A node on quorate stops without a word and comes back from its own disk',
    play: (stage) => killAndReturn(stage, 1, 3),
  },
  {
    title: (other) => `quorate sends a snapshot to a new node on ${other}`,
    play: (stage) => join(stage, 1, true),
  },
  {
    title: (other) => `quorate leads a joint change: node 4 on ${other} replaces node 3`,
    play: (stage) => replace(stage, 1, 3, 4),
  },
  {
    title: (other) => `The new process on ${other} is killed and comes back from its snapshot and log`,
    play: (stage) => killAndReturn(stage, 4, 1),
  },
  {
    title: (other) => `${other} sends a snapshot to a new node on quorate`,
    play: (stage) => join(stage, 4, false),
  },
  {
    title: (other) => `${other} leads a joint change: node 5 on quorate replaces node 2`,
    play: (stage) => replace(stage, 4, 2, 5),
  },
  { title: () => 'At the end everything is everywhere', play: end },
]

async function form({ group }: Stage): Promise<string> {
  await Promise.all(firstVoters.map((id) => group.start(id)))
  const agreement = await group.agree()
  return `${who(agreement)}; its log begins with the snapshot that all three were started with`
}

/**
 * The leader stops, which leaves two, and neither can be elected without the vote of the other. The dice are loaded so that the
 * right one stands first; a loaded machine may turn it round, then it is done again.
 */
async function elect(
  { group, witness }: Stage,
  wanted: NodeId,
  stopping: NodeId,
  voter: NodeId,
): Promise<string> {
  // Not the very shortest: who has heard of the leader a moment later refuses to elect anybody a moment longer.
  for (const member of group.quorates) member.load(member.id === wanted ? 0.15 : 0.999)
  for (let tries = 1; tries <= 10; tries++) {
    // An election timeout is drawn with each new term: the loaded dice have to be thrown first.
    await group.lead(wanted)
    const before = await group.lead(stopping)
    await group.member(stopping).end()
    const { leader, term } = await group.agree()
    await group.start(stopping)
    if (leader !== wanted) continue
    if (term <= before.term) throw new StepError(`Term ${term} does not follow term ${before.term}`)
    if (!witness.hasVoted(voter, wanted, term))
      throw new StepError(`Node ${voter} has not given its vote to node ${wanted} in term ${term}`)
    await group.agree()
    for (const member of group.quorates) member.load(null)
    const times = tries === 1 ? '' : `, in election ${tries}`
    return `node ${stopping} led and stopped without a word; node ${wanted} leads term ${term} with the vote of node ${voter}${times}`
  }
  throw new StepError(`Node ${wanted} was not elected in ten elections`)
}

async function leadAndUse(stage: Stage, leader: NodeId): Promise<string> {
  const { group } = stage
  await group.lead(leader)
  const ids = group.running.map(({ id }) => id)
  const rounds = stage.number(5, 10)
  for (let round = 0; round < rounds; round++) {
    await Promise.all(
      ids.map((id) => group.write(id, `key ${leader} ${id} ${round}`, stage.text(stage.number(0, 300)))),
    )
    await readEverywhere(stage, `key ${leader} ${ids[round % ids.length]} ${round}`)
  }
  // Larger than what one message may carry of several.
  await group.write(leader, `large ${leader}`, stage.text(200_000))
  await Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      group.write(ids[i % ids.length] ?? leader, `burst ${i}`, stage.text(50)),
    ),
  )
  const agreement = await group.check()
  return `${rounds * ids.length + 41} writes and ${rounds * ids.length} reads; ${equal(agreement)}`
}

async function readEverywhere({ group }: Stage, key: string): Promise<void> {
  await Promise.all(
    group.running.map(async ({ id }) => {
      const [value, wanted] = [await group.read(id, key), group.acknowledged.get(key)]
      if (value !== wanted)
        throw new StepError(`Node ${id} reads "${value}" under "${key}", after "${wanted}" was acknowledged`)
    }),
  )
}

async function transfer(stage: Stage): Promise<string> {
  const { group } = stage
  const way: NodeId[] = []
  const terms: number[] = []
  // By the leader: from the other implementation, to it, and back. Then by a follower, which passes the wish on.
  for (const [asked, from, to] of [
    [3, 3, 2],
    [2, 2, 3],
    [3, 3, 1],
    [3, 1, 3],
    [3, 3, 2],
  ] as const) {
    const { term } = await group.lead(from)
    const after = await until(`Node ${asked} has node ${from} hand over to node ${to}`, async () => {
      if ((await group.agree()).leader !== to) await group.lead(from)
      await group.member(asked).transfer(to)
      const agreement = await group.agree()
      return agreement.leader === to ? agreement : null
    })
    if (after.term <= term) throw new StepError(`Term ${after.term} does not follow term ${term}`)
    way.push(to)
    terms.push(after.term)
    await group.write(from, `after the transfer to ${to}`, `in term ${after.term}`)
  }
  const agreement = await group.check()
  return `from 3 to ${way.join(', to ')}, in the terms ${terms.join(', ')}; ${equal(agreement)}`
}

async function killAndReturn(stage: Stage, id: NodeId, leader: NodeId): Promise<string> {
  const { group } = stage
  const before = await group.lead(leader)
  await group.member(id).end()
  const others = group.running.map((member) => member.id)
  const count = stage.number(20, 60)
  for (let i = 0; i < count; i++)
    await group.write(others[i % others.length] ?? leader, `while ${id} is away ${i}`, stage.text(100))
  await group.start(id)
  const agreement = await group.check()
  const { installed } = await group.statusOf(group.member(id))
  if (installed > 0) throw new StepError(`Node ${id} needed a snapshot: its own log was not there any more`)
  return `${agreement.index - before.index} entries came to it from its log's end on; ${equal(agreement)}`
}

async function join(stage: Stage, leader: NodeId, isForeign: boolean): Promise<string> {
  const { group } = stage
  const joiner = stage.recruit(isForeign)
  await group.lead(leader)
  for (let i = 0; i < 20; i++) await group.write(leader, `before the snapshot ${i}`, stage.text(200))
  const { confState } = await group.agree()
  // Whoever leads in the end has nothing but its snapshot for somebody who has nothing.
  for (const member of group.running) await group.ask(member.id, 'makes a snapshot', () => member.compact())
  await group.start(joiner)
  await group.change(leader, [{ type: 'AddLearnerNode', node: joiner }], {
    voters: confState.voters,
    learners: [joiner],
  })
  const agreement = await group.check()
  const { installed, firstIndex } = await group.statusOf(group.member(joiner))
  if (installed < 1 || firstIndex < 2) throw new StepError(`Node ${joiner} has caught up without a snapshot`)
  return `node ${joiner} is a learner, its log begins behind a snapshot of index ${firstIndex - 1}; ${equal(agreement)}`
}

async function replace(stage: Stage, leader: NodeId, leaving: NodeId, joiner: NodeId): Promise<string> {
  const { group } = stage
  const { confState } = await group.lead(leader)
  const staying = confState.voters.filter((id) => id !== leaving)
  const before = await Promise.all(
    [...staying, joiner].map(async (id) => [id, await jointsOf(stage, id)] as const),
  )
  await group.change(
    leader,
    [
      { type: 'AddNode', node: joiner },
      { type: 'RemoveNode', node: leaving },
    ],
    { voters: [...staying, joiner].toSorted((a, b) => a - b), learners: [] },
  )
  await group.member(leaving).end()
  const agreement = await group.check()
  for (const [id, joints] of before)
    if ((await jointsOf(stage, id)) <= joints) throw new StepError(`Node ${id} has seen no joint membership`)
  return `through a joint membership, which each of them has seen, to the voters ${agreement.confState.voters.join(', ')}; ${equal(agreement)}`
}

async function jointsOf({ group }: Stage, id: NodeId): Promise<number> {
  return (await group.statusOf(group.member(id))).joints
}

async function end(stage: Stage): Promise<string> {
  const { group, witness } = stage
  for (const { id } of group.running) {
    await group.lead(id)
    await group.write(id, `at the end, by ${id}`, stage.text(20))
    await readEverywhere(stage, `at the end, by ${id}`)
  }
  const agreement = await group.check()
  const missing = await until('Messages of every type', () => Promise.resolve(witness.missing()))
  if (missing.length > 0) throw new StepError(`Never seen on the wire: ${missing.join(', ')}`)
  return `each of the three has led once more; ${group.acknowledged.size} keys, ${equal(agreement)}`
}

function who({ leader, term }: Agreement): string {
  return `node ${leader} leads term ${term}`
}

function equal({ leader, term, index, machine }: Agreement): string {
  return `equal on all: node ${leader} leads term ${term}, log to ${index}, ${machine.count} commands, checksum ${machine.digest.toString(16)}`
}
