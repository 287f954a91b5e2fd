/**
 * After the story, everything at once and at random: nodes that are killed and come back, leadership that is handed about, voters
 * that are replaced by new ones on either implementation, snapshots, and writes and reads at every node all the while. At the end
 * all have to be equal, and nothing that was acknowledged may be missing.
 */

import { setTimeout as pause } from 'node:timers/promises'
import type { NodeId } from 'quorate'
import type { Change, Member, MemberStatus } from './member.ts'
import type { Stage } from './stage.ts'
import { StepError, until } from './wait.ts'

/** What was done. */
interface Tally {
  writes: number
  refused: number
  reads: number
  ends: number
  transfers: number
  replaced: number
  compactions: number
}

/** Plays for so many milliseconds. Answers how it went, in a sentence. */
export async function soak(stage: Stage, milliseconds: number): Promise<string> {
  const tally = { writes: 0, refused: 0, reads: 0, ends: 0, transfers: 0, replaced: 0, compactions: 0 }
  const end = { isNear: false }
  const before = await stage.group.agree()
  // Five voters, so that one may be away while another is replaced.
  for (const isForeign of [true, false]) await replace(stage, null, isForeign)
  const writers = Array.from({ length: 6 }, (_, number) => writeOnAndOn(stage, number, tally, end))
  const stop = performance.now() + milliseconds
  try {
    while (performance.now() < stop) await disturb(stage, tally)
  } finally {
    end.isNear = true
    await Promise.all(writers)
  }
  const { confState } = await leading(stage)
  for (const id of confState.voters) if (!stage.group.member(id).isRunning) await stage.group.start(id)
  const after = await stage.group.check()
  return (
    `${tally.writes} writes acknowledged and ${tally.refused} not, ${tally.reads} reads, ${tally.ends} nodes killed or stopped, ` +
    `${tally.transfers} transfers, ${tally.replaced} voters replaced, ${tally.compactions} snapshots, ` +
    `${after.term - before.term} terms; at the end all are equal: log to ${after.index}, ` +
    `${after.machine.count} commands, checksum ${after.machine.digest.toString(16)}`
  )
}

/** Writes to a node that runs, each time another, and reads what it has written from yet another. */
async function writeOnAndOn(
  stage: Stage,
  number: number,
  tally: Tally,
  end: { readonly isNear: boolean },
): Promise<void> {
  const { group } = stage
  for (let count = 0; !end.isNear; count++) {
    const [key, value] = [`soak ${number} ${count}`, `${count}`]
    try {
      const via = stage.pick(group.running)
      await via.write({ id: `${via.id}-soak-${number}-${count}`, set: key, to: value })
      group.acknowledged.set(key, value)
      tally.writes++
      const read = await stage.pick(group.running).read(key)
      if (read !== value) throw new StepError(`"${key}" was acknowledged as ${value} and read as "${read}"`)
      tally.reads++
    } catch (error) {
      if (error instanceof StepError) throw error
      // Whoever was asked is away, or nobody leads, or knows what became of it: that may be.
      tally.refused++
    }
    await pause(20)
  }
}

async function disturb(stage: Stage, tally: Tally): Promise<void> {
  const { group } = stage
  const [leader] = await leadingPair(stage)
  const { voters } = (await leading(stage)).confState
  const away = voters.filter((id) => !group.member(id).isRunning)
  const here = voters.filter((id) => group.member(id).isRunning)
  switch (stage.number(0, 6)) {
    case 0:
    case 1:
      // Two of five may be away, not more.
      if (away.length < 2) {
        await group.member(stage.pick(here)).end()
        tally.ends++
      }
      break
    case 2:
      if (away.length > 0) await group.start(stage.pick(away))
      break
    case 3:
      await attempt(() => leader.transfer(stage.pick(here)))
      tally.transfers++
      break
    case 4:
      if (await attempt(() => group.member(stage.pick(here)).compact())) tally.compactions++
      break
    default:
      for (const id of away) await group.start(id)
      await replace(stage, chooseToLeave(stage, voters), stage.random() < 0.5)
      tally.replaced++
  }
  await pause(stage.number(0, 800))
}

/** Of each implementation there is to be one at least. */
function chooseToLeave(stage: Stage, voters: readonly NodeId[]): NodeId {
  const kinds = [true, false].map((isForeign) =>
    voters.filter((id) => stage.group.member(id).isForeign === isForeign),
  )
  return stage.pick(kinds.filter((ids) => ids.length > 1).flat())
}

/** A new node becomes a voter, in place of another if one is named: as a learner first, then through a joint membership. */
async function replace(stage: Stage, leaving: NodeId | null, isForeign: boolean): Promise<void> {
  const { group } = stage
  const joiner = stage.recruit(isForeign)
  await group.start(joiner)
  await change(stage, [{ type: 'AddLearnerNode', node: joiner }], ({ confState }) =>
    confState.learners.includes(joiner),
  )
  await until(`Node ${joiner} catches up`, async () => {
    const [{ commit }, { applied }] = [await leading(stage), await group.statusOf(group.member(joiner))]
    return applied + 100 >= commit ? true : null
  })
  const changes: Change[] = [{ type: 'AddNode', node: joiner }]
  if (leaving !== null) {
    changes.push({ type: 'RemoveNode', node: leaving })
    group.departing.add(leaving)
  }
  await change(
    stage,
    changes,
    ({ confState: { voters, votersOutgoing } }) =>
      voters.includes(joiner) &&
      votersOutgoing.length === 0 &&
      (leaving === null || !voters.includes(leaving)),
  )
  if (leaving !== null) await group.member(leaving).end()
}

/** Asks whoever leads, until the change is there. */
async function change(
  stage: Stage,
  changes: readonly Change[],
  isThere: (status: MemberStatus) => boolean,
): Promise<void> {
  const { group } = stage
  await until(`The change ${JSON.stringify(changes)}`, async () => {
    const [leader, status] = await leadingPair(stage)
    if (isThere(status)) return true
    if (status.confState.votersOutgoing.length > 0) return null
    // A leader on raft-rs that applies its own removal panics as soon as it commits something: it has to hand over first.
    const successor = status.confState.voters.find((id) => id !== leader.id && group.member(id).isRunning)
    if (leader.isForeign && group.departing.has(leader.id) && successor !== undefined)
      await attempt(() => leader.transfer(successor))
    else await attempt(() => leader.change(changes))
    return null
  })
}

async function leading(stage: Stage): Promise<MemberStatus> {
  return (await leadingPair(stage))[1]
}

/** Who leads the latest term. */
function leadingPair({ group }: Stage): Promise<readonly [Member, MemberStatus]> {
  return until('Somebody leads', async () => {
    const seen = await group.look()
    const term = Math.max(...seen.map(([, status]) => status.term))
    return seen.find(([, status]) => status.role === 'leader' && status.term === term) ?? null
  })
}

/** What may fail: whoever is asked may not lead any more. */
async function attempt(act: () => Promise<unknown>): Promise<boolean> {
  try {
    await act()
    return true
  } catch {
    return false
  }
}
