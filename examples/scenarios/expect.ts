/** Thrown when a scenario's check fails. The message states the expected condition. */
export class ExpectationError extends Error {
  override readonly name = 'ExpectationError'
}

/** Long enough for many consecutive split votes. */
const timeoutTicks = 2000

/** Ticks the cluster until `condition` is true. @throws ExpectationError on timeout */
export function waitUntil(
  cluster: { readonly now: number; tick(): void },
  description: string,
  condition: () => boolean,
): void {
  const end = cluster.now + timeoutTicks
  while (!condition()) {
    if (cluster.now >= end)
      throw new ExpectationError(`${description} (timed out after ${timeoutTicks} ticks)`)
    cluster.tick()
  }
}
