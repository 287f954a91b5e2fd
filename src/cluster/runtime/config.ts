/** The configuration of a running node. */

import type { NodeId } from '../../core/types.ts'
import type { ReplacedData } from '../api/replaced-data.ts'
import type { ResolvedNodeOptions } from '../api/resolve-options.ts'

export interface NodeConfig extends Omit<ResolvedNodeOptions, 'id' | 'initialMembers'> {
  /**
   * Follows `Identity.id`, which may change until the node is `loading`. Do not keep a copy of the id from an
   * earlier state.
   */
  readonly id: NodeId
  /** Whether this node, as the leader of a new cluster, starts its revisions from the time instead of 0. */
  readonly startsRevisionsFromTime?: boolean | undefined
  /** Without this, a restore replaces the data of a database without records, and keeps no copy. */
  readonly replacedData?: ReplacedData | undefined
}

/** The settings that one part of a node uses. */
export type Config<Name extends keyof NodeConfig> = Pick<NodeConfig, Name>
