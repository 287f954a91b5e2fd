import type { NodeId } from '../../../../src/core/types.ts'
import type { Network } from '../../common/env/network.ts'
import type { Clients } from '../env/clients.ts'
import type { SimNode } from '../env/node.ts'

/** The maximum number of nodes in a run, including removed ones. */
export const maxNodes = 9

/** The parts of the simulation that fault injectors act on. */
export interface FaultTargets {
  readonly network: Network
  readonly clients: Clients
  readonly nodes: readonly SimNode[]
  /** Creates a node with an empty disk and the next unused id. */
  newNode(): SimNode
  /** Returns the leader with the highest term. */
  leader(): SimNode | undefined
  /** Disables or enables the automatic restart of a node. */
  keepDown(id: NodeId, down: boolean): void
}
