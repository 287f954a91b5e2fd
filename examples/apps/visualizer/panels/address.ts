/** Keeps the run on the page in the address, so that a reload, a bookmark or the Back button opens it. */

import { LinkError, runLink } from '../../../../tools/sim/run-link.ts'
import type { App, Frame } from '../app.ts'
import { freePlayLink } from '../session/link.ts'
import type { Position } from '../session/position.ts'
import type { SimSource } from '../source/simulated.ts'

/**
 * What the history entry holds. The position is its state. Playback updates only that, because a browser
 * lists every new address in its history.
 */
interface Saved extends Position {
  readonly source: Frame['source']
  readonly actionCount: number
}

/** How often the position is saved. Browsers limit the rate of changes to the history. */
const intervalMs = 500

export class Address {
  readonly #app: App
  readonly #onTooLong: () => void
  /** `null` while the address is not that of the run on the page. */
  #saved: Saved | null = null
  #savedAtMs = 0
  #hash = ''

  /** @param onTooLong - Called when the run no longer fits in a link. The address then stops following it. */
  constructor(app: App, onTooLong: () => void) {
    this.#app = app
    this.#onTooLong = onTooLong
  }

  /** Saves the later changes to the current run in the current history entry. */
  follow(): void {
    const saved = this.#current()
    this.#saved = saved
    this.#hash = location.hash
    // The stored run can change, but this entry must still open the run that it has shown.
    if (this.#hash === freePlayLink && saved.source.kind === 'simulated')
      void this.#saveRun(saved.source, saved)
  }

  leave(): void {
    this.#saved = null
  }

  /** Continues in a new history entry, so that Back returns to the run that is being replaced. */
  branch(): void {
    history.pushState(history.state, '')
    this.#hash = location.hash
    this.#saved ??= this.#current()
  }

  draw(): void {
    const [saved, current] = [this.#saved, this.#current()]
    const { source } = current
    if (saved === null || source.kind === 'live') return

    const hasNewRun = source !== saved.source || current.actionCount !== saved.actionCount
    const hasMoved =
      current.t !== saved.t || current.isPlaying !== saved.isPlaying || current.endTime !== saved.endTime
    // A link from `npm run sim` stays as it is, so that a reload shows whether the run still fails.
    const isDue =
      hasMoved && !source.recording.checkRecovery && performance.now() - this.#savedAtMs >= intervalMs
    if (!hasNewRun && !isDue) return

    this.#saved = current
    this.#savedAtMs = performance.now()
    if (hasNewRun || !current.isPlaying) void this.#saveRun(source, current)
    else this.#write(this.#hash, current)
  }

  /** Saves the position at once, regardless of the interval. */
  flush(): void {
    const source = this.#saved?.source
    if (source?.kind === 'simulated' && !source.recording.checkRecovery)
      this.#write(this.#hash, this.#current())
  }

  #current(): Saved {
    const { source, position } = this.#app
    const actionCount = source.kind === 'live' ? 0 : source.recording.script.length
    return { source, actionCount, ...position }
  }

  async #saveRun(source: SimSource, saved: Saved): Promise<void> {
    try {
      const hash = await runLink(source.recording, saved.t)
      if (this.#saved?.source === source) this.#write(hash, saved)
    } catch (error) {
      if (!(error instanceof LinkError)) throw error
      if (this.#saved?.source !== source) return
      this.leave()
      this.#onTooLong()
    }
  }

  #write(hash: string, { t, isPlaying, endTime }: Saved): void {
    // The address changes some time before the `hashchange` event.
    if (location.hash !== this.#hash) return
    const position: Position = { t, isPlaying, endTime }
    history.replaceState({ ...(history.state as object | null), ...position }, '', hash)
    this.#hash = hash
  }
}
