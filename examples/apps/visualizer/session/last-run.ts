/** The run that the user has last left in free play. It is kept for this tab, also through a reload. */

import { freePlayLink } from './default-run.ts'

const storageKey = 'quorate-last-run'

/** Returns the link to that run, or else to a new one. */
export function lastRunLink(): string {
  try {
    return sessionStorage.getItem(storageKey) ?? freePlayLink
  } catch {
    return freePlayLink
  }
}

export function saveLastRun(link: string): void {
  try {
    sessionStorage.setItem(storageKey, link)
  } catch {
    // Storage is disabled, so only the browser's Back button returns to the run.
  }
}
