import { describeUpgrade, exceeds, highestOf } from '../node/api/cluster-version.ts'
import type { ClusterStatus } from '../node/operations/cluster-status.ts'

/** Names the version or the format level that some member runs and that is not in effect, or returns `null` if there is none. */
export function pendingUpgrade(
  status: Pick<ClusterStatus, 'version' | 'formatLevel' | 'members'>,
): string | null {
  const newest = highestOf(
    status,
    ...status.members.map(({ version, formatLevel }) => ({
      version: version ?? 1,
      formatLevel: formatLevel ?? 1,
    })),
  )
  return exceeds(newest, status) ? describeUpgrade(newest, status) : null
}
