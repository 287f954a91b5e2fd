/** The times of all nodes, which are the same on each: what one takes for a silent leader, another must not take for a living one. */

const tickMs = 20
const heartbeatTicks = 5
// A second: on a machine that does much else a write to disk may take hundreds of milliseconds.
const electionTicks = 50

export const timing = {
  tickMs,
  heartbeatTicks,
  electionTicks,
  heartbeatIntervalMs: tickMs * heartbeatTicks,
  electionTimeoutMs: tickMs * electionTicks,
  /** How long one request to one node may take. */
  patienceMs: 3000,
} as const
