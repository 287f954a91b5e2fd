/** The one run of Free play. It is stored for the browser, so all tabs share it, and it outlives them. */

import { InteractiveSim, type Recording } from '../../../../tools/sim/core/index.ts'
import { parseRun, serializeRun } from '../../../../tools/sim/run-link.ts'
import { defaultRecording, defaultSeed } from './default-run.ts'
import { type Position, toPosition } from './position.ts'

interface StoredRun {
  readonly recording: Recording
  /** Where the user has left the run, if the page has shown it. */
  readonly position: Position | null
}

const runKey = 'quorate-own-run'
/** It has its own key, so that playback in one tab can never overwrite an action in another. */
const positionKey = 'quorate-own-position'

/** This tab's access to the stored run. */
export class OwnRun {
  /** What the browser held when this tab last loaded or saved the run. */
  #knownText: string | null = null
  /** The position that this tab has saved last. An idle tab must not overwrite that of an active one. */
  #savedPosition = ''
  /** What the browser has refused to store, because its storage is disabled or full. A reload loses it. */
  readonly #unstored = new Map<string, string>()

  /** Whether the stored run is no longer the one that this tab has loaded or saved. */
  get isOutdated(): boolean {
    return readStorage(runKey) !== this.#knownText
  }

  /** Whether the browser has refused to store the latest version of the run. */
  get isUnsaved(): boolean {
    return this.#unstored.has(runKey)
  }

  /** Returns the stored run, or a new one if there is none or it is unreadable. */
  load(): StoredRun {
    if (this.isOutdated) this.#unstored.clear()
    this.#knownText = readStorage(runKey)

    const text = this.#read(runKey)
    const recording = text === null ? defaultRecording(defaultSeed) : parseRecording(text)
    // The position belongs to the unreadable run.
    if (recording === null) this.#write(positionKey, 'null')
    return { recording: recording ?? defaultRecording(defaultSeed), position: this.position }
  }

  get position(): Position | null {
    try {
      return toPosition(JSON.parse(this.#read(positionKey) ?? 'null'))
    } catch {
      return null
    }
  }

  save(recording: Recording, position: Position): void {
    this.#write(runKey, textOf(recording))
    this.#knownText = readStorage(runKey)
    this.#savedPosition = JSON.stringify(position)
    this.#write(positionKey, this.#savedPosition)
  }

  savePosition(position: Position): void {
    const text = JSON.stringify(position)
    if (text === this.#savedPosition) return
    this.#savedPosition = text
    // Another tab may have played the same run further.
    const endTime = Math.max(position.endTime, this.position?.endTime ?? 0)
    this.#write(positionKey, JSON.stringify({ ...position, endTime }))
  }

  #read(key: string): string | null {
    return this.#unstored.get(key) ?? readStorage(key)
  }

  #write(key: string, text: string): void {
    try {
      localStorage.setItem(key, text)
      this.#unstored.delete(key)
    } catch {
      this.#unstored.set(key, text)
    }
  }
}

export function isSameRun(a: Recording, b: Recording): boolean {
  return textOf(a) === textOf(b)
}

/** Unlike a link, this text is available at once, so no navigation can come between an action and its save. */
function textOf(recording: Recording): string {
  return new TextDecoder().decode(serializeRun({ recording, at: null }))
}

function parseRecording(text: string): Recording | null {
  try {
    // Only the simulator validates the Raft options.
    return new InteractiveSim(parseRun(JSON.parse(text)).recording, () => {}).recording
  } catch {
    return null
  }
}

function readStorage(key: string): string | null {
  try {
    return localStorage.getItem(key)
  } catch {
    return null
  }
}
