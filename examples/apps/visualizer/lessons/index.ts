/** All lessons, in the recommended order. Each may use the words that earlier ones define. */

import { electionRestriction } from './election-restriction.ts'
import { election } from './election.ts'
import { figure8 } from './figure-8.ts'
import { introduction } from './introduction.ts'
import { jointConsensus } from './joint-consensus.ts'
import type { Lesson } from './lesson.ts'
import { linearizableRead } from './linearizable-read.ts'
import { logRepair } from './log-repair.ts'
import { partition } from './partition.ts'
import { preVote } from './pre-vote.ts'
import { replication } from './replication.ts'
import { snapshot } from './snapshot.ts'
import { splitVote } from './split-vote.ts'

export const lessons: readonly Lesson[] = [
  introduction,
  election,
  splitVote,
  replication,
  partition,
  preVote,
  electionRestriction,
  logRepair,
  figure8,
  snapshot,
  jointConsensus,
  linearizableRead,
]
