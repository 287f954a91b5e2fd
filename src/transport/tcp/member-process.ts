import type { NodeId } from '../../core/types.ts'

/**
 * A process of a member. A dialer that connects to a source address names the process that it expects there.
 */
export interface MemberProcess {
  readonly id: NodeId
  /** The random number that identifies the process's transport. */
  readonly instanceId: number
  /** `null` for a `RawNode`, and for a node that has no cluster yet. */
  readonly clusterId: string | null
}
