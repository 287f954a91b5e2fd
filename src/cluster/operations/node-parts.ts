/** The argument through which the functions of this folder reach a node. */

import type { Parts } from '../driver/parts.ts'
import type { NodeConfig } from '../runtime/config.ts'

export interface NodeParts extends Parts {
  readonly config: NodeConfig
}
