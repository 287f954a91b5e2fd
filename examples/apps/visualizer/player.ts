/** The playback clock. All animation is derived from its time `t`. */

import type { Source } from './source/source.ts'

/** The limits of {@link Player.slowdown}. */
export const maxSlowdown = 1000
export const minSlowdown = 0.25
export const defaultSlowdown = 14

export class Player {
  t = 0
  isPlaying = true
  /** Real time divided by simulated time. */
  slowdown = defaultSlowdown

  /** Advances playback by `wallMs` of real time. */
  tick(wallMs: number, source: Source): void {
    if (!this.isPlaying) return
    if (source.kind === 'live') {
      // A live cluster always plays in real time.
      source.advance(this.t)
      this.t = source.endTime
      return
    }
    const target = this.t + (Math.min(wallMs, 100) * 1000) / this.slowdown
    source.advance(target)
    this.t = source.isFinished ? Math.min(target, source.endTime) : target
    if (source.isFinished && this.t >= source.endTime) this.isPlaying = false
  }

  seek(t: number, source: Source): void {
    source.advance(t)
    this.t = Math.max(0, Math.min(t, source.endTime))
  }
}

/** Formats a speed, such as `14× slower`. */
export function formatSpeed(slowdown: number): string {
  if (slowdown > 1.05)
    return `${slowdown < 10 ? slowdown.toFixed(1).replace('.0', '') : Math.round(slowdown)}× slower`
  return slowdown < 0.95 ? `${(1 / slowdown).toFixed(1).replace('.0', '')}× faster` : 'real time'
}
