/** The part of `loading` in which an initial member writes the first state of a new cluster. */

import { RaftError } from '../../core/errors.ts'
import type { InitialMember } from '../api/members.ts'
import type { Cluster } from '../peers/cluster-record.ts'
import type { Identity } from '../peers/identity.ts'
import type { Config } from '../runtime/config.ts'
import type { Snapshots } from '../snapshots/snapshots.ts'
import type { Applier } from '../state/applier.ts'
import { initialMembership } from '../state/membership.ts'
import type { Handshake } from './handshake.ts'

interface Parts {
  readonly applier: Applier
  readonly identity: Identity
  readonly snapshots: Pick<Snapshots, 'saveInitial'>
}

/**
 * Starts the log with a snapshot at index 1, which holds the initial voters and the state machine's current
 * state.
 */
export async function bootstrap(
  options: Config<'log' | 'storage'>,
  parts: Parts,
  handshake: Handshake,
  voters: readonly InitialMember[],
): Promise<void> {
  const { log, storage } = options
  const { applier, identity, snapshots } = parts
  await verifyInitialState(parts, handshake)
  log('info', 'bootstrapping a new cluster', { clusterId: identity.clusterId })
  const { voterCount } = identity.cluster as Cluster
  await applier.initialize(initialMembership(voters, voterCount))
  const snapshot = await snapshots.saveInitial()
  await storage.write({
    hardState: { term: 1, vote: null, commit: 1 },
    entries: [],
    snapshot,
    mustSync: true,
  })
}

/**
 * The initial members compared their states before they recorded the cluster. This node may have crashed
 * since, and restarted with another state. The node would store that state at index 1, and differ from its
 * peers although the logs are equal.
 */
async function verifyInitialState(parts: Parts, handshake: Handshake): Promise<void> {
  const { applier, identity } = parts
  const expected = identity.cluster?.initialState ?? null
  if (expected === null || applier.database?.isInitialized === true) return
  const actual = handshake.initialState ?? (await applier.checksum())
  if (actual !== expected) {
    throw new RaftError(
      'ERR_INITIAL_STATE',
      `The initial state of this node (checksum ${actual}) differs from the one that the initial members agreed on (${expected})`,
      'Start the node with its earlier state, or delete its data and let it rejoin',
    )
  }
}
