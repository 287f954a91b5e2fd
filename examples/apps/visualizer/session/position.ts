/** The state of playback. It is no part of a link, which has a configuration, actions and one time. */
export interface Position {
  readonly t: number
  readonly isPlaying: boolean
  /** How far the run has been played. An action before this time discards what the user has seen. */
  readonly endTime: number
}

/** One day, in microseconds. That is far more than the page can replay while it loads. */
const maxTime = 86_400_000_000

/** Returns the position in a stored value, or `null` if it has none. */
export function toPosition(value: unknown): Position | null {
  // The history entries of earlier releases have no end.
  const { t, isPlaying, endTime = t } = (value ?? {}) as Partial<Record<keyof Position, unknown>>
  return isTime(t) && isTime(endTime) ? { t, isPlaying: isPlaying === true, endTime } : null
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value <= maxTime
}
