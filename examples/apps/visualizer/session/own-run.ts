/** The one run of Free play. It is stored for this tab, so that it survives a visit and a reload. */

import type { Recording } from '../../../../tools/sim/core/index.ts'
import { parseRun, serializeRun } from '../../../../tools/sim/run-link.ts'
import { defaultRecording, defaultSeed } from './default-run.ts'

/** The state of playback. It is no part of a run, which consists of a configuration and actions. */
export interface Position {
  readonly t: number
  readonly isPlaying: boolean
}

const runKey = 'quorate-own-run'
const positionKey = 'quorate-own-position'

/** What the browser has refused to store, because its storage is disabled or full. It lasts until a reload. */
const unstored = new Map<string, string>()

/** Returns the stored run, or else a new one. @throws LinkError if the stored run is invalid */
export function loadOwnRun(): Recording {
  return parseRun(JSON.parse(storedText())).recording
}

export function saveOwnRun(recording: Recording): void {
  write(runKey, textOf(recording))
}

export function isOwnRun(recording: Recording): boolean {
  return textOf(recording) === storedText()
}

/** Returns where the user has left the stored run, if the page has shown it. */
export function loadOwnPosition(): Position | null {
  return JSON.parse(read(positionKey) ?? 'null') as Position | null
}

export function saveOwnPosition({ t, isPlaying }: Position): void {
  write(positionKey, JSON.stringify({ t, isPlaying }))
}

function storedText(): string {
  return read(runKey) ?? textOf(defaultRecording(defaultSeed))
}

/** Unlike a link, this text is available at once, so no navigation can come between an action and its save. */
function textOf(recording: Recording): string {
  return new TextDecoder().decode(serializeRun({ recording, at: null }))
}

function read(key: string): string | null {
  try {
    return unstored.get(key) ?? sessionStorage.getItem(key)
  } catch {
    return null
  }
}

function write(key: string, text: string): void {
  try {
    sessionStorage.setItem(key, text)
    unstored.delete(key)
  } catch {
    unstored.set(key, text)
  }
}
