/** All lessons, in the recommended order. */

import { election, partition, preVote } from './elections.ts'
import type { Lesson } from './lesson.ts'
import { figure8, replication, snapshot } from './replication.ts'
import { joint, read } from './membership-and-reads.ts'

export const lessons: readonly Lesson[] = [
  election,
  replication,
  figure8,
  partition,
  preVote,
  snapshot,
  joint,
  read,
]
