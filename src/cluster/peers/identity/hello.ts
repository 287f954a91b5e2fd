/**
 * The message by which two nodes check that they share a cluster, or agree to bootstrap one.
 * `formation/handshake.ts` has the rules.
 */

import { isObject, isUint } from '../../../base/validate.ts'
import type { InitialMember } from '../../api/members.ts'
import { type Cluster, isCluster, isId, isInitialMembers } from './cluster-record.ts'
import { type IncarnationReport, isIncarnationReport } from './incarnation.ts'

/** The request and the response have the same form. */
export interface Hello {
  /** A random id of the sender's storage. A changed id reveals a wiped disk. */
  readonly storageId: number
  /** `null` if the sender has not bootstrapped or joined a cluster. */
  readonly cluster: Cluster | null
  /** The initial members in the sender's options. */
  readonly bootstrap: readonly InitialMember[] | null
  /** The checksum of the sender's state, if it is waiting to bootstrap. Initial members must start equal. */
  readonly initialState: string | null
  /** The latest version of the application with which the sender would bootstrap a cluster. */
  readonly version: number
  /** The highest version of quorate's replicated formats with which the sender would bootstrap a cluster. */
  readonly formatLevel: number
  /** The number of voters with which the sender would bootstrap a cluster. */
  readonly voterCount: number
  /** The runs of each member that the sender knows, which tell a restart from a copied storage. */
  readonly incarnations: IncarnationReport
  /** What the sender's cluster has recorded about the recipient. */
  readonly recipient: {
    readonly storageId: number | null
    readonly isRemoved: boolean
    /** Whether the recipient is known to have stored its cluster. If it now has none, it has lost data. */
    readonly hasRun: boolean
  }
}

export function isHello(value: unknown): value is Hello {
  if (!isObject(value)) return false
  const hello = value as Record<keyof Hello, unknown>
  const recipient = (hello.recipient ?? {}) as Record<keyof Hello['recipient'], unknown>
  return (
    isId(hello.storageId) &&
    [hello.version, hello.formatLevel, hello.voterCount].every(isUint) &&
    isIncarnationReport(hello.incarnations) &&
    (hello.cluster === null || isCluster(hello.cluster)) &&
    (hello.bootstrap === null || isInitialMembers(hello.bootstrap)) &&
    (hello.initialState === null || typeof hello.initialState === 'string') &&
    (recipient.storageId === null || isId(recipient.storageId)) &&
    typeof recipient.isRemoved === 'boolean' &&
    typeof recipient.hasRun === 'boolean'
  )
}
