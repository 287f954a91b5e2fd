/** Waiting for what has to happen: on conditions, within a time after which nobody would wait any longer. */

import { setTimeout as pause } from 'node:timers/promises'

/** Milliseconds that something may take on a machine that has other things to do. */
const patience = 60_000
const every = 20

/** A step of the story has failed. */
export class StepError extends Error {
  override readonly name = 'StepError'
}

/**
 * Asks again and again until the answer is not null.
 * @param look - answers null, or throws, as long as it has not happened; a {@link StepError} ends the waiting
 * @param missing - says what is the matter, when it was waited for too long
 */
export async function until<T>(
  what: string,
  look: () => Promise<T | null>,
  missing: () => string = () => '',
): Promise<T> {
  const end = performance.now() + patience
  let last = ''
  for (;;) {
    try {
      const answer = await look()
      if (answer !== null) return answer
    } catch (error) {
      if (error instanceof StepError) throw error
      last = error instanceof Error ? error.message : String(error)
    }
    if (performance.now() > end)
      throw new StepError(
        [`${what}: not within ${patience / 1000} seconds`, missing(), last].filter(Boolean).join('\n'),
      )
    await pause(every)
  }
}
