import type { NodeId } from '../../core/types.ts'

/** A process of a member. The dialer of a source names the one that it expects. */
export interface MemberProcess {
  readonly id: NodeId
  /** The random number that identifies the process's transport. */
  readonly instanceId: number
  /** `null` for a `RawNode`, and for a node that has no cluster yet. */
  readonly clusterId: string | null
}
