/** Writes the first state of a new cluster, on each initial member. */

import { OptionsError, RaftError } from '../../base/errors.ts'
import type { InitialMember } from '../api/members.ts'
import type { Cluster } from '../peers/identity/cluster-record.ts'
import type { Identity } from '../peers/identity/identity.ts'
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
 * Returns the text by which the initial members compare their states. It includes the state machine's
 * `initialVersion`, the application's version of the state before any command (omitted if 1), because equal
 * states of different versions would diverge when only one of them is migrated.
 */
export async function describeInitialState(applier: Applier): Promise<string> {
  const checksum = await applier.checksum()
  const { initialVersion } = applier.versions
  return initialVersion === 1 ? checksum : `${checksum} at version ${initialVersion}`
}

/**
 * Checks the version at which a new cluster starts. Call this before the node stores the cluster: afterward,
 * the version is fixed, and correcting `holdVersion`, the option that caps it, would not help.
 * @throws OptionsError if this node would create the cluster at an earlier version than its state has
 */
export function assertCanCreate({ applier, identity }: Parts, cluster: Cluster): void {
  const { version = 1 } = cluster
  const isInitialMember = cluster.initialMembers.some(({ id }) => id === identity.id)
  if (!isInitialMember || version >= applier.versions.initialVersion) return
  throw new OptionsError(
    'holdVersion',
    `at least ${applier.versions.initialVersion} on all initial members, because a new cluster starts at the \`initialVersion\` of the state machine`,
    version,
  )
}

/**
 * Starts the log with a snapshot at index 1, which holds the initial voters and the state machine's current
 * state.
 */
export async function bootstrap(
  { log, storage }: Config<'log' | 'storage'>,
  parts: Parts,
  handshake: Handshake,
  voters: readonly InitialMember[],
): Promise<void> {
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
 * Checks that this node still has the state on which the initial members agreed. It may have crashed since,
 * and restarted with another state. It would store that state at index 1, and differ from its peers although
 * the logs are equal.
 */
async function verifyInitialState(parts: Parts, handshake: Handshake): Promise<void> {
  const { applier, identity } = parts
  const expected = identity.cluster?.initialState ?? null
  // There is nothing to check if no states were compared, or if an on-disk state machine's database shows
  // that this node has already stored its initial state.
  if (expected === null || applier.database?.isInitialized === true) return
  const actual = handshake.initialState ?? (await describeInitialState(applier))
  if (actual !== expected) {
    throw new RaftError(
      'ERR_INITIAL_STATE',
      `The initial state of this node (checksum ${actual}) differs from the one that the initial members agreed on (${expected})`,
      'Start the node with its earlier state, or delete its data and let it rejoin',
    )
  }
}
