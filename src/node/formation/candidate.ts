/** What a node that waits to bootstrap a cluster of an expected size tells its peers. See `candidacy.ts`. */

import { isUint } from '../../core/validate.ts'
import { isMemberList } from '../api/members.ts'
import { isCluster } from '../cluster/cluster-record.ts'
import type { Ballot, Nominee } from '../cluster/metadata.ts'
import type { Fields } from '../cluster/request-envelope.ts'

export interface Candidate extends Nominee, Ballot {
  readonly kind: string
  /** The checksum of its state machine. */
  readonly initialState: string | null
  /** The latest version of the application with which it would bootstrap the cluster. */
  readonly version: number
  readonly formatLevel: number
  readonly voterCount: number
  /** The sorted storage ids of the nodes that it has found, if those are enough candidates. */
  readonly sees: readonly number[] | null
}

const isRound = (value: unknown): boolean => Array.isArray(value) && isUint(value[0]) && isUint(value[1])

export function isCandidate(value: unknown): boolean {
  const { storageId, round, vote, kind, initialState, version, formatLevel, voterCount, sees } = (value ??
    {}) as Fields
  const { cluster, rounds } = (vote ?? {}) as Fields
  return (
    isMemberList([value]) &&
    isUint(storageId) &&
    isUint(round) &&
    isUint(version) &&
    isUint(formatLevel) &&
    isUint(voterCount) &&
    typeof kind === 'string' &&
    (initialState === null || typeof initialState === 'string') &&
    (sees === null || (Array.isArray(sees) && sees.every(isUint))) &&
    (vote === null || (isCluster(cluster) && Array.isArray(rounds) && rounds.every(isRound)))
  )
}
