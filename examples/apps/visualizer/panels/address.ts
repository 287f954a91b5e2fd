/** Keeps the run of free play in the address, so that it survives a reload and a visit to another page. */

import { LinkError, runLink } from '../../../../tools/sim/run-link.ts'
import type { App, Frame, Panel } from '../app.ts'
import { saveLastRun } from '../session/last-run.ts'
import type { SimSource } from '../source/simulated.ts'
import { showNotice } from './notice.ts'

/**
 * The state of the history entry. Playback updates only this, because a browser lists every new address in
 * its history.
 */
export interface Position {
  readonly t: number
  readonly isPlaying: boolean
  /** A run that comes from a lesson becomes an experiment when the user acts in it. */
  readonly origin: 'user' | 'lesson' | 'experiment'
}

/** What the history entry holds. */
interface Saved extends Omit<Position, 'origin'> {
  readonly source: Frame['source']
  readonly actionCount: number
}

/** How often the position is saved. Browsers limit the rate of changes to the history. */
const intervalMs = 500

export class Address implements Panel {
  readonly #app: App
  /** `null` while the address is not that of the run on the page. */
  #saved: Saved | null = null
  #savedAtMs = 0
  #hash = ''
  #origin: Position['origin'] = 'user'

  constructor(app: App) {
    this.#app = app
  }

  /** Saves the later changes to the current run in the current history entry. */
  follow(): void {
    this.#saved = this.#current()
    this.#hash = location.hash
    this.#origin = (history.state as Position | null)?.origin ?? 'user'
  }

  /** Stops following the run. The link to free play may return to it. */
  async leave(): Promise<void> {
    const { source, player } = this.#app
    const wasFollowing = this.#saved !== null
    this.#saved = null
    if (!wasFollowing || source.kind === 'live') return
    try {
      this.#remember(source, await runLink(source.recording, player.t))
    } catch (error) {
      if (!(error instanceof LinkError)) throw error
    }
  }

  draw({ source }: Frame): void {
    const [saved, current] = [this.#saved, this.#current()]
    if (saved === null || source.kind === 'live') return

    const hasNewRun = source !== saved.source || current.actionCount !== saved.actionCount
    const hasMoved = current.t !== saved.t || current.isPlaying !== saved.isPlaying
    // A link from `npm run sim` stays as it is, so that a reload shows whether the run still fails.
    const isDue =
      hasMoved && !source.recording.checkRecovery && performance.now() - this.#savedAtMs >= intervalMs
    if (!hasNewRun && !isDue) return

    if (hasNewRun && this.#origin === 'lesson') this.#origin = 'experiment'
    this.#saved = current
    this.#savedAtMs = performance.now()
    if (hasNewRun || !current.isPlaying) void this.#saveRun(source, current)
    else this.#write(this.#hash, current)
  }

  #remember({ recording }: SimSource, link: string): void {
    if (this.#origin === 'experiment') saveLastRun(link, 'experiment')
    if (this.#origin === 'user') saveLastRun(link, recording.script.length > 0 ? 'built' : 'empty')
  }

  #current(): Saved {
    const { source, player } = this.#app
    const actionCount = source.kind === 'live' ? 0 : source.recording.script.length
    return { source, actionCount, t: player.t, isPlaying: player.isPlaying }
  }

  async #saveRun(source: SimSource, saved: Saved): Promise<void> {
    try {
      const hash = await runLink(source.recording, saved.t)
      if (this.#saved?.source === source) this.#write(hash, saved)
    } catch (error) {
      if (!(error instanceof LinkError)) throw error
      this.#saved = null
      this.#remember(source, this.#hash)
      showNotice(`${error.message}. A reload loses your actions from here on. Reset starts a new run.`)
    }
  }

  #write(hash: string, { t, isPlaying }: Saved): void {
    // The address changes some time before the `hashchange` event.
    if (location.hash !== this.#hash) return
    history.replaceState({ t, isPlaying, origin: this.#origin } satisfies Position, '', hash)
    this.#hash = hash
  }
}
