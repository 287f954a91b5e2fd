/** No wait without an end. */

/** What it comes to; `null` if the time is over first, or it is stopped. */
export async function within<T>(work: Promise<T>, ms: number, stop: AbortSignal): Promise<T | null> {
  let giveUp = (): void => {}
  const givenUp = new Promise<null>((resolve) => {
    giveUp = () => {
      resolve(null)
    }
  })
  const timer = setTimeout(giveUp, stop.aborted ? 0 : ms)
  stop.addEventListener('abort', giveUp)
  try {
    return await Promise.race([work, givenUp])
  } finally {
    clearTimeout(timer)
    stop.removeEventListener('abort', giveUp)
  }
}
