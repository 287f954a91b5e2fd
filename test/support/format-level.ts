import { withInternals } from '../../src/cluster/api/internals.ts'

/** Options with which a member creates a cluster at format level 1, as 1.0.0-rc.4 does. */
export const atFirstLevel: object = withInternals({ limits: { maxInitialFormatLevel: 1 } })
