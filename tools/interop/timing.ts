/** Timing parameters. All implementations use the same values, so that they agree on when a leader has failed. */

const tickMs = 20
const heartbeatTicks = 5
// One second, because a disk write can take hundreds of milliseconds under load.
const electionTicks = 50

export const timing = {
  tickMs,
  heartbeatTicks,
  electionTicks,
  heartbeatIntervalMs: tickMs * heartbeatTicks,
  electionTimeoutMs: tickMs * electionTicks,
  requestTimeoutMs: 3000,
} as const
