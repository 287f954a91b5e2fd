import { setTimeout as sleep } from 'node:timers/promises'

const timeoutMs = 60_000
const pollIntervalMs = 20

/** Fails a step immediately, without a retry. */
export class StepError extends Error {
  override readonly name = 'StepError'
}

/**
 * Polls until the result is not null. Retries on any error except {@link StepError}.
 * @param description - completes "waiting for ..." in the timeout error
 * @param diagnostics - returns details to add to the timeout error
 */
export async function waitFor<T>(
  description: string,
  poll: () => Promise<T | null>,
  diagnostics: () => string = () => '',
): Promise<T> {
  const deadline = performance.now() + timeoutMs
  let lastError = ''
  for (;;) {
    try {
      const result = await poll()
      if (result !== null) return result
    } catch (error) {
      if (error instanceof StepError) throw error
      lastError = error instanceof Error ? error.message : String(error)
    }
    if (performance.now() > deadline)
      throw new StepError(
        [`Timed out after ${timeoutMs / 1000} s waiting for ${description}`, diagnostics(), lastError]
          .filter(Boolean)
          .join('\n'),
      )
    await sleep(pollIntervalMs)
  }
}
