import type { EmbeddedNode } from '../../cluster/operations/embedding.ts'
import type { RaftNode } from '../../cluster/raft-node.ts'

/**
 * How the services for operators and clients reach their member. They accept connections while the member is
 * still starting, so they exist before it. Only `openMember` writes to the handle.
 */
export interface MemberHandle {
  /** `null` until the member has started. */
  member: RaftNode<never, unknown, never, unknown> | null
  /** What `member` offers beyond its public API. It is set first, once the transport has started. */
  node: EmbeddedNode | null
}
