import { type ClusterVersion, nextActivation } from '../cluster/api/cluster-version.ts'
import type { ClusterStatus } from '../cluster/operations/cluster-status.ts'

/**
 * Returns the versions of the application and of quorate's replicated formats (`formatLevel`) that
 * `quorate-raft activate` would put into effect.
 */
export function nextActivationOf(
  status: Pick<ClusterStatus, 'version' | 'formatLevel' | 'members'>,
): ClusterVersion {
  // A member whose support is unknown counts as supporting only the lowest versions.
  const supported = status.members.map(({ version, formatLevel }) => ({
    version: version ?? 1,
    formatLevel: formatLevel ?? 1,
  }))
  return nextActivation(status, supported)
}
