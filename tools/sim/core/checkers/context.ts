import type { RawNode } from '../../../../src/core/raw-node.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import type { ClusterContext } from '../../common/checkers/context.ts'
import type { Scheduler } from '../../common/env/scheduler.ts'
import type { Exemption } from '../../common/exemptions.ts'
import type { SimConfig } from '../config.ts'
import type { CoveragePoint } from '../coverage.ts'
import type { Disk } from '../env/disk.ts'
import type { Invariant } from '../world.ts'

/** The parts of the simulation that the checkers use. */
export interface CheckerContext extends ClusterContext {
  readonly config: SimConfig
  readonly scheduler: Scheduler
  /** If false, only logs and membership are tracked, because fault injection depends on them. */
  readonly isChecked: boolean
  /** Returns a node's disk, even if the node is down. */
  disk(id: NodeId): Disk | undefined
  /** Returns null if the node is down. */
  raw(id: NodeId): RawNode | null
  /** Reports the first node to apply a new configuration. */
  configured(id: NodeId): void
  exempt(name: Exemption): void
  cover(point: CoveragePoint): void
  violated(invariant: Invariant, message: string): never
}
