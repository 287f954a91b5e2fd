/** The run to which the link to free play returns. It is kept for this tab, also through a reload. */

import { freePlayLink } from './default-run.ts'

/** The user's own run, if the user has acted in it. An experiment with a lesson never replaces it. */
const builtRunKey = 'quorate-built-run'
/** Otherwise, the run that the user has last left, which may be an experiment. */
const lastRunKey = 'quorate-last-run'

/** Returns the link to that run, or else to a new one. */
export function lastRunLink(): string {
  try {
    return sessionStorage.getItem(builtRunKey) ?? sessionStorage.getItem(lastRunKey) ?? freePlayLink
  } catch {
    return freePlayLink
  }
}

/** @param kind - `empty` is a run of the user without actions, such as that after a reset. */
export function saveLastRun(link: string, kind: 'built' | 'empty' | 'experiment'): void {
  try {
    sessionStorage.setItem(kind === 'built' ? builtRunKey : lastRunKey, link)
    if (kind === 'empty') sessionStorage.removeItem(builtRunKey)
  } catch {
    // Storage is disabled, so only the browser's Back button returns to the run.
  }
}
