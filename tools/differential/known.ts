/**
 * Differences that are known and accepted. A script that differs for one of these reasons is counted, with the reason, and
 * is no divergence. Each is about something that only a script can do, and that Raft excludes.
 */

import type { Case } from '../conformance/datadriven.ts'
import type { Answer } from './answer.ts'
import type { Comparison } from './compare.ts'

interface Known {
  readonly why: string
  /** The first command after which nothing needs to agree any more, counted from 0; -1 if there is none. */
  readonly since: (comparison: Comparison, answer: Answer) => number
}

const known: readonly Known[] = [
  {
    // Nodes that are told of different memberships are different groups. What one leader gets from the followers of the
    // other may lie beyond its own log, and then we refuse it, as what no correct peer sends.
    why: 'two leaders of one term: add-nodes with a membership that contradicts the others',
    since: (_, { facts }) => facts?.rivals ?? -1,
  },
  {
    // The same with leaders of different terms: each has committed by itself what the other lacks.
    why: 'two groups: add-nodes with other voters than before',
    since: ({ agreed }) => {
      const [first] = agreed.flatMap(votersOf)
      return agreed.findIndex((one) => votersOf(one).some((voters) => voters !== first))
    },
  },
  {
    // The storage of rafttest does not take a snapshot and entries in one write. It says so, and the write is lost, while the
    // node is told with the next one that it is done.
    why: 'a write is lost: rafttest takes no snapshot together with entries',
    since: ({ agreed }) =>
      agreed.findIndex(({ expected }) =>
        expected.includes("can't apply snapshot and entries at the same time"),
      ),
  },
  {
    // Its log has gone from under a leader up to where nothing is committed, and all there is to send is a snapshot from before
    // what the follower holds. The reference sets `next` by that alone, and then it is at or below `match`.
    why: 'next at or below match: compact beyond what is committed',
    since: ({ agreed, divergence }) => (hasNextWithinMatch(divergence?.expected ?? '') ? agreed.length : -1),
  },
]

/** Whom a command names as voters, if it does. */
function votersOf({ command, args }: Case): readonly string[] {
  if (command !== 'add-nodes') return []
  return args
    .filter(({ key }) => key === 'voters')
    .map(({ values }) => [...(values ?? [])].toSorted().join(' '))
}

function hasNextWithinMatch(status: string): boolean {
  const sent = [...status.matchAll(/StateSnapshot match=(\d+) next=(\d+)/g)]
  return sent.some(([, match, next]) => Number(next) <= Number(match))
}

/** Why a difference is none to look into; null if it is one, or if there is none. */
export function whyKnown(comparison: Comparison, answer: Answer): string | null {
  const { agreed, divergence } = comparison
  if (divergence === null) return null
  const reason = known.find(({ since }) => {
    const at = since(comparison, answer)
    return at >= 0 && agreed.length >= at
  })
  return reason?.why ?? null
}
