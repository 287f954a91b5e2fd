import type { NodeId } from '../../core/types.ts'

/**
 * Identifies a process of a member. A dialer that guesses a member's address (see sources.ts) sends this in
 * its handshake, so that any other member at that address refuses the connection.
 */
export interface MemberProcess {
  readonly id: NodeId
  /** The random number that identifies the process's transport. */
  readonly instanceId: number
  /** `null` for a `RawNode`, and for a node that has no cluster yet. */
  readonly clusterId: string | null
}
